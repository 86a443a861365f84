# Rack::Attack: a throttle and a ban, counted at two nodes in turn.
require "rack"
require "rack/attack"
require "redis"

Redis.silence_deprecations = true
# A period that does not end during the test.
period = 2 * Time.now.to_i
Rack::Attack.throttle("pages", limit: 3, period: period) { |request| request.ip if request.path == "/" }
Rack::Attack.blocklist("probes") do |request|
  Rack::Attack::Fail2Ban.filter(request.ip, maxretry: 2, findtime: period, bantime: 600) { request.path == "/admin" }
end
app = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, ["hello"]] }))
stores = %w[REDIS_URL OTHER_URL].map { |name| Redis.new(url: ENV.fetch(name)) }.cycle

seen = %w[/ / / / /about /admin /admin /about].map do |path|
  Rack::Attack.cache.store = stores.next
  app.get(path, "REMOTE_ADDR" => "127.0.0.1").status
end
raise "the statuses are #{seen}" unless seen == [200, 200, 200, 429, 200, 403, 403, 403]
