//! Takes the address as its argument, such as `redis://127.0.0.1:7379`.

use redis::Commands;

fn main() -> redis::RedisResult<()> {
    let url = std::env::args().nth(1).unwrap_or_default();
    let mut r = redis::Client::open(url)?.get_connection()?;
    let () = r.set_ex("greeting", "hello", 60)?;
    redis::pipe().atomic().hset("ann", "city", "Oslo").incr("visits", 1).exec(&mut r)?;
    let (greeting, city): (String, String) = (r.get("greeting")?, r.hget("ann", "city")?);
    println!("{greeting} {city}");
    Ok(())
}
