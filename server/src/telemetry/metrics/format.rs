//! Content negotiation between the OpenMetrics and Prometheus text formats.
//!
//! Metrics are encoded as OpenMetrics. The older Prometheus text format (0.0.4) has the same
//! samples and only differs in its comment lines: counter names include the `_total` suffix, and
//! neither the `info` type nor units are supported.

use std::fmt::Write;

const OPEN_METRICS: &str = "application/openmetrics-text";
const PLAIN: &str = "text/plain";

/// A text format of metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// Prometheus' text format 0.0.4, which every scraper knows and browsers show.
    Text,
    /// OpenMetrics 1.0.0.
    OpenMetrics,
}

/// How well a media range of `Accept` fits a media type (RFC 9110, section 12.5.1): an exact one overrules `text/*`, and
/// that `*/*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Anything,
    Kind,
    Exact,
}

impl Format {
    /// The format that a value of `Accept` prefers. Without a preference it is the text format; OpenMetrics has to be
    /// asked for.
    pub(crate) fn accepted(accept: &str) -> Self {
        let text = preference(accept, PLAIN);
        match preference(accept, OPEN_METRICS) {
            Some((fit, weight)) if weight > 0 => {
                let rival = text.map_or(0, |(_, weight)| weight);
                if weight > rival || (weight == rival && fit == Fit::Exact) {
                    Self::OpenMetrics
                } else {
                    Self::Text
                }
            }
            _ => Self::Text,
        }
    }

    pub(crate) const fn media_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Converts OpenMetrics without its end mark to this format.
    pub(super) fn write(self, open_metrics: String) -> String {
        match self {
            Self::Text => as_text(&open_metrics),
            Self::OpenMetrics => open_metrics + "# EOF\n",
        }
    }
}

/// The weight in thousandths that `Accept` gives a media type, by the range that fits it best.
fn preference(accept: &str, media_type: &str) -> Option<(Fit, u16)> {
    let fitting = accept.split(',').filter_map(|range| {
        let (name, parameters) = range.split_once(';').unwrap_or((range, ""));
        let name = name.trim();
        let kind = media_type.split_once('/').map(|(kind, _)| kind);
        let fit = if name.eq_ignore_ascii_case(media_type) {
            Fit::Exact
        } else if name == "*/*" {
            Fit::Anything
        } else {
            let range = name.strip_suffix("/*")?;
            kind.filter(|kind| range.eq_ignore_ascii_case(kind)).map(|_| Fit::Kind)?
        };
        Some((fit, weight(parameters)))
    });
    // Scrapers name a type once for each version that they know.
    fitting.max()
}

/// Parses `q=0.5` as thousandths. An invalid weight counts as 1, as if it were left out.
fn weight(parameters: &str) -> u16 {
    let parameters = parameters.split(';').filter_map(|parameter| parameter.split_once('='));
    let mut weights = parameters.filter(|(name, _)| name.trim().eq_ignore_ascii_case("q"));
    let weight = weights.next().and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
    (weight.unwrap_or(1.0).clamp(0.0, 1.0) * 1000.0).round() as u16
}

fn as_text(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut help = None;
    for line in open_metrics.lines() {
        if let Some(described) = line.strip_prefix("# HELP ") {
            help = described.split_once(' ').map(|(_, help)| help);
        } else if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|described| described.split_once(' '))
        {
            let (suffix, kind) = match kind {
                "counter" => ("_total", kind),
                "info" => ("_info", "gauge"),
                "unknown" => ("", "untyped"),
                _ => ("", kind),
            };
            // Writing to a string does not fail.
            let _ = writeln!(text, "# HELP {name}{suffix} {}", help.take().unwrap_or_default());
            let _ = writeln!(text, "# TYPE {name}{suffix} {kind}");
        } else if !line.starts_with('#') {
            text.push_str(line);
            text.push('\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those that scrapers, tools and browsers send.
    #[test]
    fn accept_header_selects_the_format() {
        let check = |accept: &str, expect: Format| assert_eq!(Format::accepted(accept), expect, "{accept:?}");
        for other in [
            "",
            "*/*",
            "text/plain",
            "text/plain;version=0.0.4;q=1,*/*;q=0.1",
            "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,*/*;q=0.8",
            "application/vnd.google.protobuf;encoding=delimited;q=0.7,text/plain;version=0.0.4;q=0.3",
            "application/openmetrics-text;q=0.2, text/plain;q=0.7",
            "application/openmetrics-text;q=0",
            "application/openmetrics-text; q=0, */*",
            "application/json",
            "text/*, application/*;q=0.9",
            "nonsense;;q=,",
        ] {
            check(other, Format::Text);
        }
        for open in [
            "application/openmetrics-text",
            "APPLICATION/OpenMetrics-Text;version=1.0.0;Q=0.5",
            "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
             text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
            "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,\
             text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2",
            "text/plain, application/openmetrics-text",
            "application/openmetrics-text, */*",
            "text/plain;q=0.001, application/*;q=0.002",
            "application/openmetrics-text;q=high, text/plain;q=0.9",
        ] {
            check(open, Format::OpenMetrics);
        }
    }

    #[test]
    fn the_text_format_names_counters_as_their_samples() {
        let open = "# HELP a_b Joins.\n# TYPE a_b counter\na_b_total{c=\"d\"} 1\n\
                    # HELP build Version.\n# TYPE build info\nbuild_info{version=\"1\"} 1\n\
                    # HELP t_seconds Time.\n# TYPE t_seconds histogram\n# UNIT t_seconds seconds\nt_seconds_sum 0.5\n";
        let text = "# HELP a_b_total Joins.\n# TYPE a_b_total counter\na_b_total{c=\"d\"} 1\n\
                    # HELP build_info Version.\n# TYPE build_info gauge\nbuild_info{version=\"1\"} 1\n\
                    # HELP t_seconds Time.\n# TYPE t_seconds histogram\nt_seconds_sum 0.5\n";
        assert_eq!(Format::Text.write(open.to_owned()), text);
        assert_eq!(Format::OpenMetrics.write(open.to_owned()), format!("{open}# EOF\n"));
    }
}
