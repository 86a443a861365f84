require "redis"

r = Redis.new(port: 7379)
r.set("greeting", "hello", ex: 60)
r.multi do |m|
  m.hset("ann", "city", "Oslo")
  m.incr("visits")
end
puts "#{r.get("greeting")} #{r.hget("ann", "city")}"
