# Sidekiq for bench/queues.sh and bench/failover.sh, with the commands and variables of bench/queues.py. Its worker has
# 8 threads, and loads this file.
require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
PAYLOAD = "x" * 100

sentinels = ENV.fetch("SENTINELS", "").split(",").map { |address| %i[host port].zip(address.split(":")).to_h }
Sidekiq.redis = {url: "redis://mymaster", sentinels: sentinels, role: :master, network_timeout: 3} if sentinels.any?

class Note
  include Sidekiq::Worker

  def perform(number, payload)
    raise "job #{number} is damaged" unless payload == PAYLOAD
    File.write(ENV.fetch("RUNS"), "#{number} #{Time.now.to_f}\n", mode: "a")
  end
end

def offer(number, rate)
  due = Time.now + 1 / rate
  Note.perform_async(number, PAYLOAD)
  sleep [due - Time.now, 0].max
rescue Redis::BaseError => error
  warn "error: #{error.inspect}"
  sleep 0.1
  retry
end

unless Sidekiq.server?
  case ARGV
  in ["add", first, last] then (first.to_i...last.to_i).each { |number| Note.perform_async(number, PAYLOAD) }
  in ["offer", first, last, rate] then (first.to_i...last.to_i).each { |number| offer(number, rate.to_f) }
  in ["work"] then exec("sidekiq", "-r", File.expand_path(__FILE__), "-c", "8")
  in ["left"] then [*Sidekiq::Queue.new, *Sidekiq::RetrySet.new].each { |job| puts job.args.first }
  end
end
