# Sidekiq: jobs, a scheduled job, a retry, the dead set and the statistics. The worker loads this file too.
require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.2

def runs(name) = File.exist?("#{name}.runs") ? File.readlines("#{name}.runs").map(&:to_f) : []

class Flaky
  include Sidekiq::Worker
  sidekiq_options retry: 1
  # Sidekiq adds up to 9 seconds.
  sidekiq_retry_in { 1 }

  def perform(name, failures)
    File.write("#{name}.runs", "#{Time.now.to_f}\n", mode: "a")
    raise name if runs(name).size <= failures
  end
end

def wait_until
  deadline = Time.now + 90
  until yield
    raise "waited in vain" if Time.now > deadline
    sleep 0.1
  end
end

unless Sidekiq.server?
  worker = spawn({"REDIS_URL" => ENV.fetch("OTHER_URL")}, "sidekiq", "-r", File.expand_path(__FILE__), "-c", "2")
  begin
    Flaky.perform_async("retried", 1)
    Flaky.perform_async("hopeless", 9)
    Sidekiq::Client.push_bulk("class" => Flaky, "args" => [["bulk", 0]] * 20)
    due = Time.now.to_f + 2
    Flaky.perform_in(2, "later", 0)
    wait_until { runs("later").any? && runs("retried").size == 2 && Sidekiq::DeadSet.new.size == 1 }
    wait_until { Sidekiq::ProcessSet.new.size == 1 }
  ensure
    Process.kill("TERM", worker)
    Process.wait(worker)
  end
  raise "the scheduled job ran early" if runs("later").first < due
  stats = Sidekiq::Stats.new
  seen = %w[bulk later retried hopeless].map { |name| runs(name).size }
  seen += [stats.processed, stats.failed, stats.enqueued, stats.scheduled_size, stats.retry_size]
  raise "runs and statistics are #{seen}" unless seen == [20, 1, 2, 2, 25, 3, 0, 0, 0]
end
