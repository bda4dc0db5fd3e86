//! Tests of the request builder and of the framing of responses.

use std::time::Duration;

use tokio::io::duplex;
use tokio::time::timeout;

use super::decoder::MAX_HEAD_BYTES;
use super::*;

const MAX_BODY_BYTES: usize = 8;
const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n";

/// A stream that delivers one byte at a time.
struct Trickle<'a>(&'a [u8]);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Read::read(&mut self.0, &mut buffer[..1])
    }
}

/// `expect` is the status with the body, or the name of the error.
#[track_caller]
fn check(method: &Method, input: &str, expect: &str) {
    let at_once = read_response(input.as_bytes(), method, MAX_BODY_BYTES);
    let bytewise = read_response(Trickle(input.as_bytes()), method, MAX_BODY_BYTES);
    for outcome in [at_once, bytewise] {
        let found = match outcome {
            Ok(response) => format!("{} {}", response.status.as_u16(), response.text()),
            Err(error) => format!("{error:?}"),
        };
        assert_eq!(found, expect, "{input:?}");
    }
}

#[test]
fn body_ends_where_the_head_says() {
    for (input, expect) in [
        ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]", "200 []"),
        ("HTTP/1.1 200 OK\r\ncontent-length:  2 \r\n\r\n[]and more", "200 []"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\nContent-Length: 2\r\n\r\n[]", "200 []"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n[]", "Malformed"),
        ("HTTP/1.0 200 OK\r\n\r\n[]\n", "200 []\n"),
        ("HTTP/1.1 404 Not Found\r\n\r\n[]", "404 []"),
        ("\r\nHTTP/1.1 200 OK\n\n[]", "200 []"),
        (
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nA: b\r\n\r\nHTTP/1.1 200 OK\r\n\r\n[]",
            "200 []",
        ),
        ("HTTP/1.1 101 Switching\r\n\r\nframes", "101 "),
        ("HTTP/1.1 204 No Content\r\n\r\nnext", "204 "),
        ("HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n", "304 "),
        ("HTTP/1.1 200 OK\r\n\r\n12345678", "200 12345678"),
        ("HTTP/1.1 200 OK\r\n\r\n123456789", "TooLong(8)"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n[]", "Incomplete"),
        ("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n[]", "Malformed"),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n[]", "Malformed"),
        ("HTTP/1.1 200 OK\r\n", "Incomplete"),
        ("SSH-2.0\r\n\r\n", "Malformed"),
        ("", "Incomplete"),
    ] {
        check(&Method::GET, input, expect);
    }
    check(&Method::HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", "200 ");
}

#[test]
fn large_cookies_of_a_proxy_are_accepted() {
    let cookies = format!("Set-Cookie: a={}\r\n", "x".repeat(4_000)).repeat(8);
    check(&Method::GET, &format!("HTTP/1.1 200 OK\r\n{cookies}\r\n[]"), "200 []");
}

#[test]
fn chunks_are_joined() {
    for (body, expect) in [
        ("1\r\n[\r\n1;x\r\n]\r\n0\r\n\r\n", "200 []"),
        ("2\r\n[]\r\n0\r\n", "200 []"),
        ("2\r\n[]", "Incomplete"),
        ("2\r\n[]\r\n", "Incomplete"),
        ("ffffffffffffffff\r\n[]", "Incomplete"),
        ("x\r\n[]", "Malformed"),
        ("5\r\n12345\r\n4\r\n6789\r\n0\r\n\r\n", "TooLong(8)"),
    ] {
        check(&Method::GET, &format!("{CHUNKED}{body}"), expect);
    }
}

#[test]
fn endless_lines_are_refused() {
    let filler = "x".repeat(MAX_HEAD_BYTES);
    check(&Method::GET, &format!("HTTP/1.1 200 OK\r\nA: {filler}\r\n\r\n"), "Malformed");
    check(&Method::GET, &format!("{CHUNKED}1;{filler}\r\n"), "Malformed");
}

#[test]
fn headers_keep_their_order_and_spelling() {
    let request = Request::new(Method::POST, "router:80", "/a?b").http_1_0();
    let request = request.header("SOAPAction", "\"c\"").body("text").close();
    let expect = "POST /a?b HTTP/1.0\r\nHost: router:80\r\nSOAPAction: \"c\"\r\nContent-Length: 4\r\n\
                  Connection: close\r\n\r\ntext";
    assert_eq!(request.encode().unwrap(), expect.as_bytes());
    assert_eq!(Request::get("a", "/").encode().unwrap(), b"GET / HTTP/1.1\r\nHost: a\r\n\r\n");
}

#[test]
fn characters_that_change_the_structure_of_a_request_are_refused() {
    for request in [
        Request::get("a", ""),
        Request::get("a", "/b c"),
        Request::get("a", "/b\r\nC:d"),
        Request::get("a\n", "/"),
        Request::get("a", "/").header("B", "c\r\nD: e"),
        Request::get("a", "/").header("B:", "c"),
    ] {
        assert!(matches!(request.encode(), Err(Error::InvalidRequest)), "{request:?}");
    }
}

/// Some routers leave the connection open, whatever the request says.
#[tokio::test]
async fn stream_that_stays_open_takes_further_requests() {
    let (mut near, mut far) = duplex(1024);
    let chunked = format!("{CHUNKED}2\r\n[]\r\n0\r\n");
    for input in [chunked.as_str(), "\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]"] {
        far.write_all(input.as_bytes()).await.unwrap();
        let response = exchange(&mut near, &Request::get("a", "/"), MAX_BODY_BYTES).await.unwrap();
        assert_eq!(response.body, b"[]", "{input}");
    }
}

#[tokio::test]
async fn streamed_body_arrives_piece_by_piece_and_survives_cancellation() {
    let (near, mut far) = duplex(1024);
    far.write_all(format!("{CHUNKED}1\r\na\r\n1").as_bytes()).await.unwrap();
    let mut response = send(near, &Request::get("a", "/")).await.unwrap();
    assert_eq!(response.chunk().await.unwrap().unwrap(), "a");
    assert!(timeout(Duration::ZERO, response.chunk()).await.is_err());
    far.write_all(b"\r\nb\r\n0\r\n\r\n").await.unwrap();
    assert_eq!(response.chunk().await.unwrap().unwrap(), "b");
    assert!(response.chunk().await.unwrap().is_none());
}

#[tokio::test]
async fn early_response_is_read_although_the_request_could_not_be_written() {
    let (near, mut far) = duplex(1024);
    far.write_all(b"HTTP/1.1 413 Too Large\r\n\r\n").await.unwrap();
    drop(far);
    let request = Request::new(Method::POST, "a", "/").body(vec![0_u8; 4096]);
    assert_eq!(exchange(near, &request, MAX_BODY_BYTES).await.unwrap().status, 413);
}
