//! The write batch: changes that are committed atomically. Until it is finished they are visible only through it.

use std::collections::HashMap;
use std::sync::Arc;

use fjall::Slice;
use meetpoint_proto::{ClusterName, NodeId};

use crate::commit::Changes;
use crate::error::DirectoryError;
use crate::keys::{self, BlockKey, Due};
use crate::names::{Cluster, Node};
use crate::overlay::{Overlay, Touched};
use crate::recent::Recent;
use crate::report::MAX_AGE_MS;
use crate::store::{Space, Store};
use crate::values::Record;
use crate::versions::Versions;

/// Collects the changes of one commit. Reads through it see those changes.
pub(crate) struct WriteBatch<'a> {
    pub(crate) store: &'a Store,
    /// The changes of the previous commit, which may not be in the store yet.
    before: Option<Arc<Changes>>,
    recent: &'a mut Recent,
    /// The time that the most recent caller passed in.
    pub(crate) now_ms: u64,
    /// The session of the command.
    pub(crate) session: u64,
    writes: Changes,
    records: Overlay<BlockKey, Record>,
    clusters: Overlay<u32, Cluster>,
    nodes: Overlay<u32, Node>,
    /// The numbers of the clusters that this batch created.
    new_clusters: HashMap<ClusterName, u32>,
    new_nodes: HashMap<(u32, NodeId), u32>,
    next_number: u32,
    pub(crate) versions: Versions,
}

impl<'a> WriteBatch<'a> {
    pub(crate) fn new(
        store: &'a Store,
        before: Option<Arc<Changes>>,
        recent: &'a mut Recent,
        now_ms: u64,
    ) -> Self {
        let (next_number, versions) = {
            let names = store.names();
            (names.next_number, names.versions)
        };
        Self {
            store,
            before,
            recent,
            now_ms,
            session: 0,
            writes: Changes::default(),
            records: Overlay::default(),
            clusters: Overlay::default(),
            nodes: Overlay::default(),
            new_clusters: HashMap::new(),
            new_nodes: HashMap::new(),
            next_number,
            versions,
        }
    }

    /// Reserves capacity for changes to this many blocks.
    pub(crate) fn reserve(&mut self, changes: usize) {
        self.records.reserve(changes);
        // A new location has a record, an entry in the list of its node, and often one in the list of its cluster.
        self.writes.reserve(3 * changes);
    }

    pub(crate) fn get(&self, space: Space, key: &[u8]) -> Result<Option<Slice>, DirectoryError> {
        match self.writes.get(&(space, key.into())) {
            Some(written) => Ok(written.clone()),
            None => stored(self.store, self.before.as_deref(), space, key),
        }
    }

    pub(crate) fn put(&mut self, space: Space, key: &[u8], value: &[u8]) {
        self.writes.insert((space, key.into()), Some(value.into()));
    }

    pub(crate) fn remove(&mut self, space: Space, key: &[u8]) {
        self.writes.insert((space, key.into()), None);
    }

    /// Schedules a check by the sweep at `at_ms`, or now if that is in the past.
    pub(crate) fn due(&mut self, at_ms: u64, what: &Due) {
        self.put(Space::Lists, &keys::due(at_ms.max(self.now_ms), what), &[]);
    }

    /// The record of a block, to be changed in place.
    pub(crate) fn record(&mut self, block: &BlockKey) -> Result<&mut Option<Record>, DirectoryError> {
        let (store, before, recent) = (self.store, self.before.as_deref(), &*self.recent);
        self.records.value(block, || {
            if let Some(record) = recent.get(block) {
                return Ok(Some(record.clone()));
            }
            let value = stored(store, before, Space::Blocks, block)?;
            let unreadable = DirectoryError::Unreadable("block");
            value.map(|value| Record::decode(&value).ok_or(unreadable)).transpose()
        })
    }

    /// The number of a cluster. An unknown cluster is created.
    pub(crate) fn cluster(&mut self, name: &ClusterName) -> Result<u32, DirectoryError> {
        let known = self.store.names().cluster(name).map(|cluster| cluster.number);
        if let Some(number) = known.or_else(|| self.new_clusters.get(name).copied()) {
            return Ok(number);
        }
        let number = self.new_number();
        self.new_clusters.insert(name.clone(), number);
        *self.cluster_by_number(number)? = Some(Cluster { number, name: name.clone(), blocks: 0 });
        Ok(number)
    }

    fn cluster_by_number(&mut self, number: u32) -> Result<&mut Option<Cluster>, DirectoryError> {
        let store = self.store;
        self.clusters.value(&number, || Ok(store.names().cluster_by_number(number).cloned()))
    }

    /// The number of a node. An unknown node is created.
    pub(crate) fn node(&mut self, cluster: u32, id: NodeId) -> Result<u32, DirectoryError> {
        let known = self.store.names().node(cluster, id).map(|node| node.number);
        if let Some(number) = known.or_else(|| self.new_nodes.get(&(cluster, id)).copied()) {
            return Ok(number);
        }
        let number = self.new_number();
        self.new_nodes.insert((cluster, id), number);
        let node = Node { number, cluster, id, blocks: 0, first_batch: 0, next_batch: 0 };
        *self.node_by_number(number)? = Some(node);
        Ok(number)
    }

    fn node_by_number(&mut self, number: u32) -> Result<&mut Option<Node>, DirectoryError> {
        let store = self.store;
        self.nodes.value(&number, || Ok(store.names().node_by_number(number).cloned()))
    }

    /// A node that exists in the store, to be changed in place.
    pub(crate) fn known_node(&mut self, number: u32) -> Result<&mut Node, DirectoryError> {
        self.node_by_number(number)?
            .as_mut()
            .ok_or(DirectoryError::Unreadable("reference to an unknown node"))
    }

    pub(crate) fn remove_node(&mut self, number: u32) -> Result<(), DirectoryError> {
        *self.node_by_number(number)? = None;
        Ok(())
    }

    fn new_number(&mut self) -> u32 {
        let number = self.next_number;
        self.next_number = number.checked_add(1).expect("node number overflowed u32");
        number
    }

    /// Returns the changes to commit. From now on the in-memory clusters, nodes and recent records reflect them.
    pub(crate) fn finish(mut self) -> Result<Changes, DirectoryError> {
        let records = self.write_records()?;
        let (clusters, nodes) = self.write_names();
        self.put(Space::Lists, keys::NOW, &keys::time(self.now_ms));
        let mut names = self.store.names_mut();
        names.next_number = self.next_number;
        names.versions = self.versions;
        clusters.into_iter().for_each(|cluster| names.set_cluster(cluster));
        for (number, node) in nodes {
            match node {
                Some(node) => names.set_node(node),
                None => names.remove_node(number),
            }
        }
        drop(names);
        records.into_iter().for_each(|(block, record)| self.recent.set(block, record));
        Ok(self.writes)
    }

    /// Writes the changed records, and the updates that follow from their numbers of holders. Returns the records.
    fn write_records(&mut self) -> Result<Vec<(BlockKey, Option<Record>)>, DirectoryError> {
        let redundancy = self.store.settings.redundancy;
        let is_under_replicated =
            |record: &Option<Record>| record.as_ref().is_some_and(|r| r.is_under_replicated(redundancy));
        let is_held = |record: &Option<Record>| record.as_ref().is_some_and(|record| record.holders > 0);
        let mut records = Vec::new();
        for (block, Touched { stored, now }) in std::mem::take(&mut self.records).changed() {
            match &now {
                Some(record) => self.put(Space::Blocks, &block, &record.encode()),
                None => self.remove(Space::Blocks, &block),
            }
            let Some(cluster) = now.as_ref().or(stored.as_ref()).map(|record| record.cluster) else {
                continue;
            };
            match (is_under_replicated(&stored), is_under_replicated(&now)) {
                (false, true) => self.put(Space::Index, &keys::listed(cluster, &block), &[]),
                (true, false) => self.remove(Space::Index, &keys::listed(cluster, &block)),
                _ => {}
            }
            match (is_held(&stored), is_held(&now)) {
                (false, true) => self.known_cluster(cluster)?.blocks += 1,
                (true, false) => self.known_cluster(cluster)?.blocks -= 1,
                _ => {}
            }
            if let Some(record) = &now
                && record.holders == 0
                && stored.as_ref().is_none_or(|stored| stored.holders > 0 || stored.left_ms != record.left_ms)
            {
                self.due(record.left_ms + MAX_AGE_MS, &Due::Block(block));
            }
            self.note_use(&block, stored.as_ref(), now.as_ref());
            records.push((block, now));
        }
        Ok(records)
    }

    fn known_cluster(&mut self, number: u32) -> Result<&mut Cluster, DirectoryError> {
        let cluster = self.cluster_by_number(number)?.as_mut();
        cluster.ok_or(DirectoryError::Unreadable("reference to an unknown cluster"))
    }

    /// Writes the clusters and nodes that have changed. Returns them, for [`Names`](crate::names::Names).
    fn write_names(&mut self) -> (Vec<Cluster>, Vec<(u32, Option<Node>)>) {
        let clusters = std::mem::take(&mut self.clusters).changed().filter_map(|(_, touched)| touched.now);
        let clusters: Vec<_> = clusters.collect();
        for cluster in &clusters {
            self.put(Space::Lists, &keys::cluster(&cluster.name), &cluster.encode());
        }
        let nodes = std::mem::take(&mut self.nodes).changed().map(|(number, touched)| (number, touched.now));
        let nodes: Vec<_> = nodes.collect();
        for (number, node) in &nodes {
            match node {
                Some(node) => self.put(Space::Lists, &keys::node(*number), &node.encode()),
                None => self.remove(Space::Lists, &keys::node(*number)),
            }
        }
        if self.next_number != self.store.names().next_number {
            self.put(Space::Lists, keys::NEXT_NUMBER, &self.next_number.to_be_bytes());
        }
        if self.versions != self.store.names().versions {
            self.put(Space::Lists, keys::VERSIONS, &self.versions.encode());
        }
        (clusters, nodes)
    }
}

/// Reads a value of the store, including the changes that are being committed.
fn stored(
    store: &Store,
    before: Option<&Changes>,
    space: Space,
    key: &[u8],
) -> Result<Option<Slice>, DirectoryError> {
    match before.and_then(|before| before.get(&(space, key.into()))) {
        Some(written) => Ok(written.clone()),
        None => Ok(store.space(space).get(key)?),
    }
}
