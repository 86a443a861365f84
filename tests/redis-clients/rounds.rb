# redis-rb. tests/system/redis/stock.rs says what a round is.
require "redis"

$stdout.sync = true
r = Redis.new(host: "127.0.0.1", port: ARGV[0].to_i, timeout: 30)
$stdin.each_line(chomp: true) do |round|
  keys = (0...50).map { |at| "ruby:#{round}:key:#{at}" }
  replies = r.pipelined { |pipe| keys.each { |key| pipe.set(key, key); pipe.get(key) } }
  raise "pipeline" unless replies == keys.flat_map { |key| ["OK", key] }

  a, b = "ruby:#{round}:a", "ruby:#{round}:b"
  raise "transaction" unless r.watch(a) { r.multi { |m| m.incr(a); m.incrby(b, 2) } } == [1, 2]
  raise "scan" unless r.scan_each(match: "ruby:#{round}:key:*", count: 1000).to_a.uniq.sort == keys.sort

  puts "done #{round}"
end
