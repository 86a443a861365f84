# Sidekiq for bench/queues.sh, with the commands of bench/queues.py. Its worker has 8 threads, and loads this file.
require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
PAYLOAD = "x" * 100

class Note
  include Sidekiq::Worker

  def perform(number, payload)
    raise "job #{number} is damaged" unless payload == PAYLOAD
    File.write(ENV.fetch("RUNS"), "#{number} #{Time.now.to_f}\n", mode: "a")
  end
end

unless Sidekiq.server?
  case ARGV
  in ["add", first, last] then (first.to_i...last.to_i).each { |number| Note.perform_async(number, PAYLOAD) }
  in ["work"] then exec("sidekiq", "-r", File.expand_path(__FILE__), "-c", "8")
  in ["left"] then puts Sidekiq::Queue.new.size + Sidekiq::RetrySet.new.size
  end
end
