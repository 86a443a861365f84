//! The writes of `redis-benchmark`, with `WAIT 1 0` behind each pipeline, which that program cannot send.
//!
//! `redis_wait PORT TEST CONNECTIONS PIPELINE REQUESTS KEYS VALUE_BYTES`, for a Redis on loopback.
//! bench/redis.sh runs it.

#![allow(clippy::print_stderr, reason = "it is a program")]

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [port, test, numbers @ ..] = &args[..] else {
        eprintln!("bench/redis.sh runs this program");
        return Ok(());
    };
    let numbers: Vec<usize> = numbers.iter().map(|number| number.parse()).collect::<Result<_, _>>()?;
    let [conns, pipeline, requests, keys, value_bytes] = numbers[..] else {
        return Err("five numbers".into());
    };
    let (port, value, mut chance): (u16, _, _) =
        (port.parse()?, "x".repeat(value_bytes), std::process::id() as usize);
    let mut key = |prefix: &str| {
        chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        format!("{prefix}:{:012}", (chance >> 33) % keys)
    };
    let connect = |_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).map(BufReader::new);
    let mut sockets: Vec<_> = (0..conns).map(connect).collect::<Result<_, _>>()?;
    let (pipelines, mut line) = (requests / pipeline, String::new());
    // Each connection in turn reads the replies to its last pipeline, and sends the next.
    for turn in 0..pipelines + conns {
        let socket = &mut sockets[turn % conns];
        for _ in 0..if turn < conns { 0 } else { pipeline + 1 } {
            line.clear();
            if socket.read_line(&mut line)? == 0 || line.starts_with('-') {
                return Err(format!("the reply is {line:?}").into());
            }
        }
        if turn >= pipelines {
            continue;
        }
        let mut bytes = Vec::new();
        for _ in 0..pipeline {
            match test.as_str() {
                "set" => array(&["SET", &key("key"), &value], &mut bytes)?,
                "incr" => array(&["INCR", &key("counter")], &mut bytes)?,
                "lpush" => array(&["LPUSH", "mylist", &value], &mut bytes)?,
                "hset" => array(&["HSET", "myhash", &key("element"), &value], &mut bytes)?,
                _ => {
                    let keys = [(); 10].map(|()| key("key"));
                    let pairs = keys.iter().flat_map(|key| [key.as_str(), &value]);
                    array(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>(), &mut bytes)?;
                }
            }
        }
        array(&["WAIT", "1", "0"], &mut bytes)?;
        socket.get_mut().write_all(&bytes)?;
    }
    Ok(())
}

fn array(words: &[&str], out: &mut Vec<u8>) -> std::io::Result<()> {
    write!(out, "*{}\r\n", words.len())?;
    words.iter().try_for_each(|word| write!(out, "${}\r\n{word}\r\n", word.len()))
}
