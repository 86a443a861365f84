# Sidekiq for bench/queues.sh and bench/failover.sh, with the commands and variables of bench/queues.py. Its workers are
# the threads of one process, which loads this file.
require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
PAYLOAD = "x" * 100
BACKLOG, BATCH = 5000, 500

sentinels = ENV.fetch("SENTINELS", "").split(",").map { |address| %i[host port].zip(address.split(":")).to_h }
options = sentinels.any? ? {url: "redis://mymaster", sentinels: sentinels, role: :master} : {}
# A batch that the producer sent twice would count as repeated by the store.
options[:reconnect_attempts] = 0 if ARGV.first == "feed"
Sidekiq.redis = {**options, network_timeout: 2} if ENV.key?("SENTINELS")

class Note
  include Sidekiq::Worker

  def perform(number, payload)
    raise "job #{number} is damaged" unless payload == PAYLOAD
    File.write(ENV.fetch("RUNS"), "#{number} #{Time.now.to_f}\n", mode: "a")
  end
end

# The numbers of a batch that has failed are not used again.
def feed(path)
  (0..).step(BATCH) do |first|
    sleep 0.05 until Sidekiq::Queue.new.size < BACKLOG
    Sidekiq::Client.push_bulk("class" => Note, "args" => (first...first + BATCH).map { |number| [number, PAYLOAD] })
    File.write(path, "#{first} #{first + BATCH}\n", mode: "a")
  rescue Redis::BaseError => error
    warn "error: #{error.inspect}"
    sleep 0.1
  end
end

unless Sidekiq.server?
  case ARGV
  in ["add", first, last] then (first.to_i...last.to_i).each { |number| Note.perform_async(number, PAYLOAD) }
  in ["feed", path] then feed(path)
  in ["work"] then exec("sidekiq", "-r", File.expand_path(__FILE__), "-c", ENV.fetch("WORKERS", "8"))
  in ["left"] then [*Sidekiq::Queue.new, *Sidekiq::RetrySet.new].each { |job| puts job.args.first }
  in ["failed"] then Sidekiq::Stats.new.failed.times { puts "marked as failed" }
  end
end
