//! Reads HTTP/1.1 messages for the mock proxies and collectors of the tests.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::net::TcpStream;

/// Reads the head of a request or a response, in lower case except for the first line, and its body.
pub(crate) fn read_message(stream: &TcpStream) -> io::Result<(Vec<String>, Vec<u8>)> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head: Vec<String> =
        lines.enumerate().map(|(at, line)| if at == 0 { line } else { lower_name(&line) }).collect();
    let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; len.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    if head.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok((head, body)) }
}

fn lower_name(line: &str) -> String {
    let (name, value) = line.split_once(':').unwrap_or((line, ""));
    format!("{}:{value}", name.to_ascii_lowercase())
}
