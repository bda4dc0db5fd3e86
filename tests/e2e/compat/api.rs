//! REST routes, their members, and events: each one of the first release is in today's contracts, and means no less.
//!
//! Other tests compare the contracts with what a running server does.

use std::collections::BTreeMap;

use serde_json::Value;

const RELEASED: &str = include_str!("../../compat/api.txt");
const REST: &str = include_str!("../../../openapi.yaml");
const EVENTS: &str = include_str!("../../../asyncapi.yaml");

/// Limit for the nesting of schemas; the contracts stay below it.
const MAX_SCHEMA_DEPTH: usize = 24;

/// A member of a message.
#[derive(Debug, Clone, Default)]
struct Member {
    required: bool,
    /// The member's allowed types or enumeration values.
    words: Vec<String>,
}

impl Member {
    fn add(&mut self, required: bool, words: Vec<String>) {
        self.required |= required;
        for word in words {
            if !self.words.contains(&word) {
                self.words.push(word);
            }
        }
    }
}

type Members = BTreeMap<String, Member>;

#[test]
fn each_route_member_and_event_of_the_release_is_there() {
    let released = read(RELEASED);
    assert!(released.len() > 100, "{} headings", released.len());
    let mut today = rest(&parse(REST));
    today.extend(events(&parse(EVENTS)));
    let broken = compare(&released, &today);
    assert!(broken.is_empty(), "programs written for the first release break:\n{}", broken.join("\n"));
}

#[test]
fn breaking_changes_are_detected() {
    let released = read(
        "GET /a\n  query:limit? integer\nBODY PUT /a\n  host string\n200 GET /a\n  name string\n  state up down\n",
    );
    let check = |changed: &str, expected: &[&str]| assert_eq!(compare(&released, &read(changed)), expected);
    check(
        "GET /a\n  query:limit? integer\nBODY PUT /a\n  host? string\n  more? string\n200 GET /a\n  name string\n  more? null\n  state up down away\n",
        &[],
    );
    check(
        "GET /a\n  query:limit integer\n  query:x integer\nBODY PUT /a\n  host integer\n200 GET /a\n  name? string null\n  state up\n",
        &[
            "200 GET /a: name may be missing",
            "200 GET /a: name may be null",
            "200 GET /a: state is never down",
            "BODY PUT /a: host is never string",
            "GET /a: query:limit is required",
            "GET /a: query:x is required",
        ],
    );
    check("GET /a\nBODY PUT /a\n  host string\n", &["200 GET /a is gone", "GET /a: query:limit is gone"]);
}

/// Describes each way in which today's contract breaks the released one.
fn compare(released: &BTreeMap<String, Members>, today: &BTreeMap<String, Members>) -> Vec<String> {
    let mut broken = vec![];
    for (heading, members) in released {
        let Some(now) = today.get(heading) else {
            broken.push(format!("{heading} is gone"));
            continue;
        };
        // A client sends these; it receives all others.
        let is_sent = !heading.starts_with(|first: char| first.is_ascii_digit())
            && !heading.starts_with("EVENT ")
            && heading != "PROBLEM";
        let mut say = |name: &str, what: String| broken.push(format!("{heading}: {name} {what}"));
        for (name, member) in members {
            let Some(now) = now.get(name) else {
                say(name, "is gone".to_owned());
                continue;
            };
            let is_null = |member: &Member| member.words.iter().any(|word| word == "null");
            if is_sent && now.required && !member.required {
                say(name, "is required".to_owned());
            }
            if !is_sent && member.required && !now.required {
                say(name, "may be missing".to_owned());
            }
            if !is_sent && is_null(now) && !is_null(member) {
                say(name, "may be null".to_owned());
            }
            for word in member.words.iter().filter(|word| !now.words.contains(word) && *word != "null") {
                say(name, format!("is never {word}"));
            }
        }
        let new = now.iter().filter(|(name, now)| is_sent && now.required && !members.contains_key(*name));
        for (name, _) in new.filter(|(name, _)| !name.contains(['.', '['])) {
            say(name, "is required".to_owned());
        }
    }
    broken
}

/// Parses the format of `tests/compat/api.txt`.
fn read(text: &str) -> BTreeMap<String, Members> {
    let mut all = BTreeMap::<String, Members>::new();
    let mut heading = String::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(member) = line.strip_prefix("  ") {
            let mut words = member.split(' ').map(str::to_owned);
            let name = words.next().unwrap_or_default();
            let required = !name.ends_with('?');
            let member = Member { required, words: words.collect() };
            all.entry(heading.clone()).or_default().insert(name.trim_end_matches('?').to_owned(), member);
        } else {
            heading = line.to_owned();
            all.entry(heading.clone()).or_default();
        }
    }
    all
}

fn parse(yaml: &str) -> Value {
    yaml_serde::from_str(yaml).expect("a contract in YAML")
}

fn rest(document: &Value) -> BTreeMap<String, Members> {
    let mut all = BTreeMap::new();
    for (path, operations) in entries(&document["paths"]) {
        for (method, operation) in entries(operations) {
            let heading = format!("{} {path}", method.to_uppercase());
            let mut query = Members::new();
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                let parameter = resolve(document, parameter);
                // Path parameters are part of the heading.
                if parameter["in"] == "path" {
                    continue;
                }
                let name = format!("{}:{}", text(&parameter["in"]), text(&parameter["name"]));
                let mut schema = Members::new();
                collect(document, &parameter["schema"], "", false, &mut schema, 0);
                let words = schema.remove("").unwrap_or_default().words;
                query.insert(name, Member { required: parameter["required"] == true, words });
            }
            let body = resolve(document, &operation["requestBody"]);
            if !body.is_null() {
                all.insert(format!("BODY {heading}"), content(document, body));
            }
            for (code, response) in entries(&operation["responses"]) {
                all.insert(format!("{code} {heading}"), content(document, resolve(document, response)));
            }
            all.insert(heading, query);
        }
    }
    let problem = resolve(document, &document["paths"]["/healthz"]["get"]["responses"]["500"]);
    all.insert("PROBLEM".to_owned(), content(document, problem));
    all
}

fn events(document: &Value) -> BTreeMap<String, Members> {
    let messages = entries(&document["components"]["messages"]);
    let event = |(key, message): (&String, &Value)| {
        let mut members = Members::new();
        collect(document, &message["payload"], "", true, &mut members, 0);
        (format!("EVENT {key} {}", text(&message["name"])), members)
    };
    messages.map(event).collect()
}

/// The members of a body, whatever its media type.
fn content(document: &Value, body: &Value) -> Members {
    let mut members = Members::new();
    for (_, media) in entries(&body["content"]) {
        collect(document, &media["schema"], "", true, &mut members, 0);
    }
    // An object is known by its members.
    if let Some(body) = members.remove("").filter(|body| body.words != ["object"]) {
        members.insert(".".to_owned(), body);
    }
    members
}

/// Collects a schema's members by their paths, such as `items[].name`.
fn collect(
    document: &Value,
    schema: &Value,
    path: &str,
    required: bool,
    members: &mut Members,
    depth: usize,
) {
    assert!(depth < MAX_SCHEMA_DEPTH, "{path}: a schema that contains itself");
    let schema = resolve(document, schema);
    members.entry(path.to_owned()).or_default().add(required, own_words(schema));
    for part in schema["allOf"].as_array().into_iter().flatten() {
        collect(document, part, path, required, members, depth + 1);
    }
    let alternatives = ["oneOf", "anyOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    let alternatives: Vec<&Value> = alternatives.collect();
    let is_choice = alternatives.iter().filter(|part| resolve(document, part)["type"] != "null").count() > 1;
    for part in alternatives {
        let mut own = Members::new();
        collect(document, part, path, required, &mut own, depth + 1);
        for (name, found) in own {
            let required = found.required && (name == path || !is_choice);
            members.entry(name).or_default().add(required, found.words);
        }
    }
    let needed = schema["required"].as_array();
    for (name, property) in entries(&schema["properties"]) {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let required = needed.is_some_and(|needed| needed.iter().any(|needed| needed == name.as_str()));
        collect(document, property, &path, required, members, depth + 1);
    }
    for (key, suffix, required) in [("items", "[]", true), ("additionalProperties", ".*", false)] {
        if schema[key].is_object() {
            collect(document, &schema[key], &format!("{path}{suffix}"), required, members, depth + 1);
        }
    }
}

/// The values of an enumeration, else the types.
fn own_words(schema: &Value) -> Vec<String> {
    let list = |value: &Value| match value {
        Value::Null => vec![],
        Value::Array(words) => words.clone(),
        word => vec![word.clone()],
    };
    let mut words = list(&schema["enum"]);
    if words.is_empty() {
        words = list(&schema["const"]);
    }
    let types = list(&schema["type"]);
    if words.is_empty() {
        words = types;
    } else if types.iter().any(|word| word == "null") {
        words.push(Value::Null);
    }
    let word = |word: Value| word.as_str().map_or_else(|| word.to_string(), str::to_owned);
    words.into_iter().map(word).collect()
}

fn resolve<'a>(document: &'a Value, mut value: &'a Value) -> &'a Value {
    while let Some(reference) = value["$ref"].as_str() {
        value = document.pointer(reference.trim_start_matches('#')).expect("a reference within the contract");
    }
    value
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
