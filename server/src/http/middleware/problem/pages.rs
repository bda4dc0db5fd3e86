//! Serves a help page for each problem type, plus an index of all problem types.
//!
//! Each page is served at the URI in the problem's `type` field, so anyone who finds the error in a
//! log can follow the link. The pages are static and never include data from the request.

use std::fmt::Write;

use axum::Router;
use axum::extract::Path;
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use super::{PAGES_PATH, Problem, ProblemCode};
use crate::http::App;

/// Allows only the dashboard's style sheet and icon.
const POLICY: &str = "default-src 'none'; style-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// `/problems` and `/problems/CODE`.
pub(crate) fn routes() -> Router<App> {
    let one = |Path(word): Path<String>| std::future::ready(one(&word));
    Router::new()
        .route(PAGES_PATH, get(|| std::future::ready(page(&index()))))
        .route(&format!("{PAGES_PATH}/{{code}}"), get(one))
}

fn one(word: &str) -> Response {
    let code = ProblemCode::ALL.iter().find(|code| code.as_str() == word);
    match code {
        Some(code) => page(&text(*code)),
        None => Problem::new(ProblemCode::NotFound, "unknown error code").into_response(),
    }
}

fn page(html: &str) -> Response {
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8")),
        (CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY)),
    ];
    (headers, html.to_owned()).into_response()
}

/// Wraps a page's body. `root` is the relative path from the page to `/`, because a proxy may add a path prefix.
fn frame(root: &str, title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title} · Meetpoint</title>\n<link rel=\"icon\" href=\"{root}/dashboard/icon.svg\" type=\"image/svg+xml\">\n\
         <link rel=\"stylesheet\" href=\"{root}/dashboard/style.css\">\n</head>\n<body>\n<header class=\"bar\">\
         <a class=\"brand\" href=\"{root}/\">Meetpoint</a></header>\n<main>\n{body}</main>\n\
         <footer class=\"foot\"><a href=\"{root}/\">Dashboard</a><a href=\"{root}/docs/\">REST API</a>\
         <a href=\"{root}{PAGES_PATH}\">Error codes</a></footer>\n</body>\n</html>\n"
    )
}

fn text(code: ProblemCode) -> String {
    let (word, status) = (code.as_str(), code.status());
    // Writing to a string can't fail.
    let mut body = String::new();
    let _ = writeln!(
        body,
        "<div class=\"head\"><h1><code>{word}</code></h1><p class=\"soft\">HTTP status {status}</p></div>\n\
         <section class=\"card\"><header><h2>What it means</h2></header><div class=\"body\"><p>{}</p></div></section>",
        markup(code.meaning())
    );
    let causes: String = code.causes().iter().map(|cause| format!("<li>{}</li>", markup(cause))).collect();
    let _ = writeln!(
        body,
        "<section class=\"card\"><header><h2>Likely causes</h2></header><div class=\"body\"><ul>{causes}</ul></div></section>\n\
         <section class=\"card\"><header><h2>What to do</h2></header><div class=\"body\"><p>{}.</p></div></section>\n\
         <p class=\"soft\">See the <code>detail</code> field of the response for more information. \
         Use the <code>x-request-id</code> header to find the request in the server log. \
         <a href=\"..{PAGES_PATH}\">All error codes</a></p>",
        markup(&capitalised(code.hint()))
    );
    frame("..", word, &body)
}

fn index() -> String {
    let row = |code: &ProblemCode| {
        let (word, status) = (code.as_str(), code.status().as_u16());
        let means = markup(code.meaning());
        format!(
            "<tr><td><a href=\".{PAGES_PATH}/{word}\"><code>{word}</code></a></td><td class=\"right\">{status}</td><td class=\"long\">{means}</td></tr>\n"
        )
    };
    let rows: String = ProblemCode::ALL.iter().map(row).collect();
    let body = format!(
        "<div class=\"head\"><h1>Error codes</h1><p class=\"soft\">Every error response from the REST API \
         includes one of these codes. The <code>type</code> field links to the page for that code.</p></div>\n\
         <section class=\"card\" aria-label=\"Error codes\">\
         <div class=\"frame whole\" tabindex=\"0\" role=\"region\" aria-label=\"Error codes, scrollable\"><table><thead><tr><th scope=\"col\">Code</th>\
         <th scope=\"col\" class=\"right\">Status</th><th scope=\"col\">What it means</th></tr></thead><tbody>\n{rows}</tbody></table></div></section>\n"
    );
    frame(".", "Error codes", &body)
}

fn capitalised(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Escapes text as HTML, and marks up text in backticks as code.
fn markup(text: &str) -> String {
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let parts = escaped.split('`').enumerate();
    parts
        .map(|(at, part)| if at % 2 == 1 { format!("<code>{part}</code>") } else { part.to_owned() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_work_below_any_path() {
        for page in [index(), text(ProblemCode::NotFound)] {
            assert!(page.contains("href=\"") && !page.contains("href=\"/"), "{page}");
        }
    }

    #[test]
    fn backticks_become_code_and_html_is_escaped() {
        assert_eq!(markup("a <b> & `c` d"), "a &lt;b&gt; &amp; <code>c</code> d");
        assert_eq!(markup("`a`"), "<code>a</code>");
    }
}
