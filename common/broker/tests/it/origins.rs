//! Parsing and matching of allowed origins.

use meetpoint_broker::OriginPattern;

#[test]
fn patterns_are_normalized() {
    for (text, expected) in [
        (" HTTPS://App.Example.org:443/ ", "https://app.example.org"),
        ("http://example.org:443", "http://example.org:443"),
        ("http://[0:0::1]:80", "http://[::1]"),
        ("https://*.example.org:*", "https://*.example.org:*"),
        ("*", "*"),
    ] {
        assert_eq!(text.parse::<OriginPattern>().unwrap().to_string(), expected);
    }
}

#[test]
fn mistakes_are_explained() {
    for (text, expected) in [
        ("", "start with https://"),
        ("example.org", "start with https://"),
        ("htps://example.org", "start with https://"),
        ("wss://example.org", "start with https://"),
        ("https://example.org/app", "use https://example.org"),
        ("https://example.org:99999", "port"),
        ("https://", "host"),
        ("https://user@example.org", "host"),
        ("https://example..org", "host"),
        ("http://192.168.1", "host"),
        ("https://*.org", "wildcard"),
        ("https://*example.org", "wildcard"),
        ("https://bücher.example", "xn--"),
        ("null", "any website"),
        ("file:///index.html", "http://localhost"),
    ] {
        let error = text.parse::<OriginPattern>().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn similar_origins_do_not_match() {
    for (pattern, origin, expected) in [
        ("https://example.org", "https://example.org", true),
        ("https://example.org", "http://example.org", false),
        ("https://example.org", "https://example.org:8443", false),
        ("https://example.org", "https://app.example.org", false),
        ("https://example.org", "https://example.org.example.com", false),
        ("https://*.example.org", "https://a.b.example.org", true),
        ("https://*.example.org", "https://example.org", false),
        ("https://*.example.org", "https://notexample.org", false),
        ("http://localhost:*", "http://127.0.0.1:5173", true),
        ("http://localhost:*", "http://[::1]", true),
        ("http://localhost:5173", "http://localhost:5174", false),
        ("http://localhost:*", "null", false),
        ("*", "null", true),
    ] {
        assert_eq!(pattern.parse::<OriginPattern>().unwrap().matches(origin), expected, "{pattern} {origin}");
    }
}
