//! The variables and URLs of proxies. The lab has the tests with real proxies.

use super::*;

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
