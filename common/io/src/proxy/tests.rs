//! Tests of proxy variables, URLs and responses. The lab contains the tests with real proxies.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::*;
use crate::http::Request;

fn chosen(variables: &[(&str, &str)], host: &str, is_tls: bool) -> Option<String> {
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Variables(variables.collect()).proxy_for(host, is_tls).unwrap().map(|proxy| proxy.host)
}

#[test]
fn lower_case_comes_before_upper_case_and_the_scheme_before_all() {
    let all = [("https_proxy", "a"), ("HTTPS_PROXY", "b"), ("all_proxy", "c"), ("ALL_PROXY", "d")];
    for (at, (_, host)) in all.iter().enumerate() {
        assert_eq!(chosen(&all[at..], "example.org", true).as_deref(), Some(*host));
    }
    assert_eq!(chosen(&all, "example.org", false).as_deref(), Some("c"));
    assert_eq!(chosen(&[("http_proxy", "a")], "example.org", true), None);
}

#[test]
fn no_proxy_has_domains_addresses_and_networks() {
    for (list, host, is_direct) in [
        ("*", "example.org", true),
        ("a.test, .Example.org", "meet.example.org.", true),
        (".example.org", "example.org", true),
        ("example.org,", "badexample.org", false),
        ("10.0.0.0/8", "10.2.3.4", true),
        ("10.0.0.1,0.0.2", "10.0.0.2", false),
        ("10.0.0.1", "10.0.0.1", true),
        ("fd00::/8", "fd00::7", true),
        ("", "127.0.0.2", true),
        ("", "example.org", false),
    ] {
        let proxy = chosen(&[("https_proxy", "a"), ("NO_PROXY", list)], host, true);
        assert_eq!(proxy.is_none(), is_direct, "{list} {host}");
    }
}

#[test]
fn a_url_has_a_login_that_is_never_shown() {
    let proxy: Proxy = "SOCKS5h://corp%5Canna:p@ss:100%@[fd00::1]:9050/".parse().unwrap();
    assert_eq!(proxy.login, Some([br"corp\anna".to_vec(), b"p@ss:100%".to_vec()]));
    assert_eq!(format!("{proxy:?}"), "socks5://[fd00::1]:9050");
    assert_eq!("proxy".parse::<Proxy>().unwrap().to_string(), "http://proxy:1080");
    for url in ["", "ftp://proxy", "proxy:99999", ":80", "http://a b"] {
        assert_eq!(url.parse::<Proxy>(), Err(InvalidProxy), "{url}");
    }
}

#[test]
fn upper_case_http_proxy_applies_except_in_cgi_programs() {
    for (names, expected) in [
        (&["HTTP_PROXY"][..], Some("HTTP_PROXY")),
        (&["HTTP_PROXY", "http_proxy"], Some("http_proxy")),
        (&["HTTP_PROXY", "REQUEST_METHOD"], None),
    ] {
        let variables = Variables::read(|name| names.contains(&name).then(|| name.to_owned()));
        let host = variables.proxy_for("example.org", false).unwrap().map(|proxy| proxy.host);
        assert_eq!(host.as_deref(), expected, "{names:?}");
    }
}

#[test]
fn the_path_of_a_url_is_ignored() {
    for url in ["http://proxy:3128/a/b", "proxy:3128?a", "http://anna:a/b@proxy:3128/#c"] {
        assert_eq!(url.parse::<Proxy>().unwrap().to_string(), "http://proxy:3128");
    }
}

#[test]
fn a_forwarded_request_contains_the_whole_url_and_the_credentials() {
    let proxy: Proxy = "http://a:b@proxy".parse().unwrap();
    let request = Request::get("host:81", "/a?b").via(Some(&proxy));
    assert_eq!(
        String::from_utf8(request.encode().unwrap()).unwrap(),
        "GET http://host:81/a?b HTTP/1.1\r\nHost: host:81\r\nProxy-Authorization: Basic YTpi\r\n\r\n"
    );
}

/// Opens a tunnel through a proxy that responds after a delay, and returns the tunnel's first byte.
async fn first_byte(response: &str, delay_s: u64) -> io::Result<u8> {
    let (near, mut far) = duplex(1 << 16);
    let proxy: Proxy = "proxy".parse().unwrap();
    let responding = async {
        tokio::time::sleep(Duration::from_secs(delay_s)).await;
        far.write_all(format!("HTTP/1.1 {response}\r\n\r\n!").as_bytes()).await
    };

    let (opened, _) = tokio::join!(proxy.tunnel(async { Ok(near) }, "host", 443), responding);
    opened?.read_u8().await
}

#[tokio::test(start_paused = true)]
async fn slow_and_interim_responses_are_accepted_within_limits() {
    let after_interim = |count| format!("{}200 OK", "100 Continue\r\n\r\nHTTP/1.1 ".repeat(count));

    assert_eq!(first_byte(&after_interim(2), 8).await.unwrap(), b'!');
    assert!(first_byte(&after_interim(1000), 0).await.unwrap_err().to_string().contains("invalid HTTP"));
    assert!(first_byte("200 OK", 60).await.unwrap_err().to_string().contains("timed out"));
}

#[tokio::test(start_paused = true)]
async fn each_rejection_suggests_its_own_fix() {
    for (response, advice) in [
        ("302 Found", "sign in"),
        ("403 Forbidden", "allows this host"),
        ("405 Method Not Allowed", "supports CONNECT"),
        ("407 Login", "USER:PASSWORD@"),
        ("407 Login\r\nProxy-Authenticate: Negotiate", "other than Basic"),
        ("407 Login\r\nProxy-Authenticate: NTLM, Basic realm=\"a\"", "USER:PASSWORD@"),
        ("429 Too Many Requests", "try again later"),
        ("502 Bad Gateway", "server is running"),
    ] {
        let error = first_byte(response, 0).await.unwrap_err().to_string();
        assert!(error.contains(advice), "{response}: {error}");
    }
}
