//! The clusters and nodes that have reported, with their numbers and counters.
//!
//! All are in memory, some 200 bytes a node: only members of a cluster report. The writer alone changes them, shortly before the
//! changes are committed.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use meetpoint_proto::{ClusterName, NodeId};

use crate::values::Reader;
use crate::versions::Versions;

/// A cluster's number in the store, and its count of blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cluster {
    pub(crate) number: u32,
    pub(crate) name: ClusterName,
    /// How many blocks at least one node has.
    pub(crate) blocks: u64,
}

/// A node's number in the store, and its counts of blocks and batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) number: u32,
    /// The number of the cluster.
    pub(crate) cluster: u32,
    pub(crate) id: NodeId,
    /// The number of blocks that the node has.
    pub(crate) blocks: u64,
    /// The number of the node's oldest remembered batch.
    pub(crate) first_batch: u64,
    /// The number that the node's next batch gets.
    pub(crate) next_batch: u64,
}

impl Cluster {
    pub(crate) fn encode(&self) -> Vec<u8> {
        [self.number.to_be_bytes().as_slice(), &self.blocks.to_be_bytes()].concat()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let name = std::str::from_utf8(key.get(1..)?).ok()?.parse().ok()?;
        let mut value = Reader(value);
        Some(Self { name, number: value.u32()?, blocks: value.u64()? })
    }
}

impl Node {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.cluster.to_be_bytes().to_vec();
        bytes.extend(self.id.as_bytes());
        for number in [self.blocks, self.first_batch, self.next_batch] {
            bytes.extend(number.to_be_bytes());
        }
        bytes
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let mut value = Reader(value);
        Some(Self {
            number: Reader(key.get(1..)?).u32()?,
            cluster: value.u32()?,
            id: NodeId::from_bytes(value.array()?),
            blocks: value.u64()?,
            first_batch: value.u64()?,
            next_batch: value.u64()?,
        })
    }
}

/// All clusters and nodes, by number and by name or id.
#[derive(Debug, Default)]
pub(crate) struct Names {
    clusters: HashMap<u32, Cluster>,
    cluster_numbers: HashMap<ClusterName, u32>,
    nodes: BTreeMap<u32, Node>,
    node_numbers: BTreeMap<(u32, NodeId), u32>,
    /// The number that the next cluster or node gets. None is used twice.
    pub(crate) next_number: u32,
    pub(crate) versions: Versions,
}

impl Names {
    pub(crate) fn cluster(&self, name: &ClusterName) -> Option<&Cluster> {
        self.clusters.get(self.cluster_numbers.get(name)?)
    }

    pub(crate) fn cluster_by_number(&self, number: u32) -> Option<&Cluster> {
        self.clusters.get(&number)
    }

    pub(crate) fn node(&self, cluster: u32, id: NodeId) -> Option<&Node> {
        self.nodes.get(self.node_numbers.get(&(cluster, id))?)
    }

    pub(crate) fn node_by_number(&self, number: u32) -> Option<&Node> {
        self.nodes.get(&number)
    }

    pub(crate) fn clusters(&self) -> impl Iterator<Item = &Cluster> {
        self.clusters.values()
    }

    /// The nodes of a cluster, by their ids.
    pub(crate) fn nodes_of(&self, cluster: u32) -> impl Iterator<Item = &Node> {
        let first = (cluster, NodeId::from_bytes([0; 32]));
        let last = (cluster, NodeId::from_bytes([u8::MAX; 32]));
        self.node_numbers.range(first..=last).filter_map(|(_, number)| self.nodes.get(number))
    }

    /// The nodes of all clusters whose numbers are greater than `number`.
    pub(crate) fn nodes_after(&self, number: Option<u32>) -> impl Iterator<Item = &Node> {
        let after = number.map_or(Bound::Unbounded, Bound::Excluded);
        self.nodes.range((after, Bound::Unbounded)).map(|(_, node)| node)
    }

    pub(crate) fn set_cluster(&mut self, cluster: Cluster) {
        self.cluster_numbers.insert(cluster.name.clone(), cluster.number);
        self.clusters.insert(cluster.number, cluster);
    }

    pub(crate) fn set_node(&mut self, node: Node) {
        self.node_numbers.insert((node.cluster, node.id), node.number);
        self.nodes.insert(node.number, node);
    }

    pub(crate) fn remove_node(&mut self, number: u32) {
        if let Some(node) = self.nodes.remove(&number) {
            self.node_numbers.remove(&(node.cluster, node.id));
        }
    }
}
