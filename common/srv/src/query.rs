//! SRV queries that are sent directly to the name servers.
//!
//! The DNS library's high-level resolver is bypassed because it discards SRV records that are
//! reached through an alias (CNAME).

use std::sync::Arc;

use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::FirstAnswer as _;
use hickory_resolver::net::{DnsHandle, NetError, RetryDnsHandle};
use hickory_resolver::proto::op::{DnsRequestOptions, Query};
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use hickory_resolver::{NameServerPool, PoolContext, TlsConfig};

/// The most aliases that are followed within one answer, and the most queries that follow an alias.
pub(crate) const MAX_ALIASES: usize = 8;

/// The SRV records of the first name of the search list that has any. Fails if none has any and a query failed.
pub(crate) async fn records(
    config: &ResolverConfig,
    options: &ResolverOpts,
    name: Name,
) -> Result<Vec<SRV>, NetError> {
    let context = Arc::new(PoolContext::new(options.clone(), TlsConfig::new()?));
    let pool =
        NameServerPool::from_config(config.name_servers().to_vec(), context, TokioRuntimeProvider::default());
    let client = RetryDnsHandle::new(pool, options.attempts);
    let mut request = DnsRequestOptions::default();
    request.use_edns = options.edns0;
    let mut outcome = Ok(Vec::new());
    for name in search_list(config, options.ndots, name) {
        match follow(&client, request, name).await {
            Ok(found) if found.is_empty() => {}
            Ok(found) => return Ok(found),
            Err(error) if error.is_no_records_found() => {}
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// The absolute names that a name may stand for, in the order of resolv.conf(5).
fn search_list(config: &ResolverConfig, ndots: usize, mut name: Name) -> Vec<Name> {
    if name.is_fqdn() {
        return vec![name];
    }
    let domains = config.domain().into_iter().chain(config.search());
    let mut names: Vec<Name> = domains.filter_map(|domain| name.clone().append_domain(domain).ok()).collect();
    let place = if usize::from(name.num_labels()) > ndots { 0 } else { names.len() };
    name.set_fqdn(true);
    names.insert(place, name);
    names.dedup();
    names
}

/// The SRV records of a name. If an answer ends at an alias, its target is queried (RFC 1034, section 5.3.3).
async fn follow(
    client: &impl DnsHandle,
    request: DnsRequestOptions,
    mut name: Name,
) -> Result<Vec<SRV>, NetError> {
    for _ in 0..=MAX_ALIASES {
        let response =
            client.lookup(Query::query(name.clone(), RecordType::SRV), request).first_answer().await?;
        let owner = canonical_name(&name, &response.answers).clone();
        let found: Vec<SRV> = response
            .answers
            .iter()
            .filter_map(|record| match &record.data {
                RData::SRV(srv) if record.name == owner => Some(srv.clone()),
                _ => None,
            })
            .collect();
        if !found.is_empty() || owner == name {
            return Ok(found);
        }
        name = owner;
    }
    Ok(Vec::new())
}

/// The name that the aliases in an answer lead to.
fn canonical_name<'a>(name: &'a Name, answers: &'a [Record]) -> &'a Name {
    let target = |alias: &&Name| {
        answers.iter().find_map(|record| match &record.data {
            RData::CNAME(target) if record.name == **alias => Some(&target.0),
            _ => None,
        })
    };
    std::iter::successors(Some(name), target).take(MAX_ALIASES + 1).last().unwrap_or(name)
}
