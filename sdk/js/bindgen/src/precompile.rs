//! Lets a page compile the module's functions while it waits for the network.
//!
//! V8 compiles each function on its first call, and has no API for doing so earlier. A page would
//! therefore stall after every message of its first join and its first connection.
//!
//! This pass makes the relevant functions return immediately while a global flag is set. It adds
//! the exports `precompile0`, `precompile1` and so on, which call a batch of functions with that
//! flag set and have no other effect. `ts/wasm.ts` runs them when the page is idle.

use std::collections::HashSet;

use walrus::ir::{Call, Value, Visitor, dfs_in_order};
use walrus::{ConstExpr, FunctionBuilder, FunctionId, GlobalId, InstrSeqBuilder, Module, ValType};

/// Parts of function names, in the order in which a page needs the functions. A function that
/// matches none of them is compiled together with its first caller.
///
/// An outdated entry only costs time. `meetpoint-bench pages --only start` shows the effect.
const ORDER: &[&str] = &[
    // Joining.
    "meetpoint_agent::control::",
    "meetpoint_agent::agent::",
    "meetpoint_proto::",
    "meetpoint_stun::",
    "meetpoint_io::",
    "serde_core::de::",
    "meetpoint::driver::",
    "meetpoint::server::",
    "meetpoint::api::dialer::",
    "meetpoint::api::shared::",
    "meetpoint_js::objects::node::",
    // Sending the first packet to a peer.
    "meetpoint_agent::",
    "meetpoint::quic::",
    "meetpoint::socket::",
    "::poll::",
    "rustls::client::hs::",
    "Codec>::encode::",
    "rustls::enums::",
    "ring::",
    "quinn_proto::",
    // Completing the handshake, and using the connection.
    "quinn::",
    "rustls::",
    "meetpoint",
];

/// Parts of the names of small and plentiful functions. Startup only needs some of them, so they
/// are compiled after all others.
const DEFERRED: &[&str] = &["::drop_", "::btree::remove::", ">::fmt::"];

/// Parts of the names of functions that are rarely needed during startup.
const SKIPPED: &[&str] = &[
    "::btree::node::",
    "::sort::",
    "::ech::",
    "::tls12::",
    "::lease::",
    "::leases::",
    "::meet::",
    "::nat::",
    "::rendezvous::",
    "meetpoint_proto::code::",
    "meetpoint_proto::network::",
    "rustls::server::",
];

/// A batch of this many instructions blocks the page for about a millisecond.
const BATCH_INSTRUCTIONS: u64 = 4000;
/// Limits the work for an unoptimized module, which is many times larger.
const MAX_BATCHES: usize = 300;

/// Adds the `precompile` exports to a module that still has its demangled function names.
pub(crate) fn add_exports(module: &mut Module) -> Result<(), &'static str> {
    let batches = batches(module);
    if batches.is_empty() {
        return Err("the module has no function names; build it without stripping its symbols");
    }

    let flag = module.globals.add_local(ValType::I32, true, false, ConstExpr::Value(Value::I32(0)));

    for (index, batch) in batches.into_iter().take(MAX_BATCHES).enumerate() {
        let mut builder = FunctionBuilder::new(&mut module.types, &[], &[]);
        let mut body = builder.func_body();

        body.i32_const(1).global_set(flag);
        for function in batch {
            add_empty_call(module, &mut body, function, flag);
        }
        body.i32_const(0).global_set(flag);

        let export = builder.finish(Vec::new(), &mut module.funcs);
        module.exports.add(&format!("precompile{index}"), export);
    }

    Ok(())
}

/// Makes `function` return immediately if `flag` is set, and appends a call of it to `caller`.
fn add_empty_call(
    module: &mut Module,
    caller: &mut InstrSeqBuilder<'_>,
    function: FunctionId,
    flag: GlobalId,
) {
    let signature = module.types.get(module.funcs.get(function).ty());
    let Some(arguments) = zeros(signature.params()) else { return };
    let Some(results) = zeros(signature.results()) else { return };

    let return_zeros = |block: &mut InstrSeqBuilder<'_>| {
        for result in &results {
            block.const_(*result);
        }
        block.return_();
    };
    let callee = module.funcs.get_mut(function).kind.unwrap_local_mut();
    callee.builder_mut().func_body().global_get_at(0, flag).if_else_at(1, None, return_zeros, |_| {});

    for argument in arguments {
        caller.const_(argument);
    }
    caller.call(function);
    for _ in results {
        caller.drop();
    }
}

/// Returns a value for each type, or `None` if one of the types is not a number.
fn zeros(types: &[ValType]) -> Option<Vec<Value>> {
    let zero = |ty: &ValType| match ty {
        ValType::I32 => Some(Value::I32(0)),
        ValType::I64 => Some(Value::I64(0)),
        ValType::F32 => Some(Value::F32(0.0)),
        ValType::F64 => Some(Value::F64(0.0)),
        ValType::V128 | ValType::Ref(_) => None,
    };
    types.iter().map(zero).collect()
}

/// Selects the functions that match [`ORDER`] and those that they call, and groups them.
fn batches(module: &Module) -> Vec<Vec<FunctionId>> {
    let mut matched = Vec::new();
    let mut unmatched = HashSet::new();
    for (id, _) in module.funcs.iter_local() {
        let name = normalize(module.funcs.get(id).name.as_deref().unwrap_or_default());
        if SKIPPED.iter().any(|part| name.contains(part)) {
            continue;
        }

        let position = |parts: &[&str]| parts.iter().position(|part| name.contains(part));
        match position(DEFERRED).map(|index| ORDER.len() + index).or_else(|| position(ORDER)) {
            Some(rank) => matched.push((rank, id)),
            None => _ = unmatched.insert(id),
        }
    }
    matched.sort_unstable();

    let mut pending = Pending { stack: matched.into_iter().rev().map(|(_, id)| id).collect(), unmatched };
    let mut batches = Vec::new();
    while !pending.stack.is_empty() {
        batches.push(pending.next_batch(module));
    }
    batches
}

/// Hides the differences between Rust's mangling schemes, which produce `krate[hash]::name` and
/// `krate::name::hash`.
fn normalize(name: &str) -> String {
    name.split(['[', ']']).step_by(2).chain(["::"]).collect()
}

/// The functions that are not part of a batch yet.
struct Pending {
    stack: Vec<FunctionId>,
    /// These move to the stack when a caller is added to a batch.
    unmatched: HashSet<FunctionId>,
}

impl Pending {
    fn next_batch(&mut self, module: &Module) -> Vec<FunctionId> {
        let mut batch = Vec::new();
        let mut instructions = 0;

        while instructions < BATCH_INSTRUCTIONS
            && let Some(id) = self.stack.pop()
        {
            let function = module.funcs.get(id).kind.unwrap_local();
            dfs_in_order(self, function, function.entry_block());
            instructions += function.size();
            batch.push(id);
        }

        batch
    }
}

impl Visitor<'_> for Pending {
    fn visit_call(&mut self, call: &Call) {
        if self.unmatched.remove(&call.func) {
            self.stack.push(call.func);
        }
    }
}
