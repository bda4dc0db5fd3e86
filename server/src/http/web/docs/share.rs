//! Moves responses shared by many operations into the `components` section of the OpenAPI
//! specification.

use std::collections::BTreeMap;

use utoipa::openapi::{OpenApi, Ref, RefOr, Response};

use crate::http::middleware::problem::MEDIA_TYPE;
use crate::http::web::path_item::operations;

/// The component name of a refusal without specific problem codes.
const ANY: &str = "refused";
/// Separates the problem codes in a component name. No code contains a hyphen.
const OR: &str = "-or-";

/// Replaces refusals that occur more than once by references.
pub(super) fn share(contract: &mut OpenApi) {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    each_refusal(contract, |refusal| *seen.entry(text(refusal)).or_default() += 1);
    let mut shared: BTreeMap<String, Response> = BTreeMap::new();
    each_answer(contract, |answer| {
        let RefOr::T(refusal) = answer else { return };
        let Some(name) = name(refusal).filter(|_| seen.get(&text(refusal)).is_some_and(|count| *count > 1))
        else {
            return;
        };
        // Two refusals that differ only in their description can't share a name, so the later one stays inline.
        if shared.entry(name.clone()).or_insert_with(|| refusal.clone()) == refusal {
            *answer = RefOr::Ref(Ref::from_response_name(name));
        }
    });
    let components = contract.components.get_or_insert_default();
    components.responses.extend(shared.into_iter().map(|(name, refusal)| (name, RefOr::T(refusal))));
}

fn each_answer(contract: &mut OpenApi, mut visit: impl FnMut(&mut RefOr<Response>)) {
    for item in contract.paths.paths.values_mut() {
        for (_, operation) in operations(item) {
            operation.responses.responses.values_mut().for_each(&mut visit);
        }
    }
}

fn each_refusal(contract: &mut OpenApi, mut visit: impl FnMut(&Response)) {
    each_answer(contract, |answer| {
        if let RefOr::T(answer) = answer
            && name(answer).is_some()
        {
            visit(answer);
        }
    });
}

/// The whole response as text, for comparison.
fn text(answer: &Response) -> String {
    serde_json::to_string(answer).unwrap_or_default()
}

/// The component name for a refusal, made of its problem codes; `None` if the response is no refusal.
fn name(answer: &Response) -> Option<String> {
    let mut contents = answer.content.iter();
    let (Some((media_type, RefOr::T(content))), None) = (contents.next(), contents.next()) else {
        return None;
    };
    let codes: Vec<&str> = content.examples.keys().map(String::as_str).collect();
    let name = if codes.is_empty() { ANY.to_owned() } else { codes.join(OR) };
    (media_type == MEDIA_TYPE).then_some(name)
}
