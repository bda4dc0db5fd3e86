//! The description of this member, which it gives to the others.

use std::collections::BTreeMap;

use super::Cluster;
use crate::details::{Details, MetadataError};

impl Cluster {
    /// Changes the details that this member publishes. Changes are sent at most once a second, so a value such as a task count
    /// can be set whenever it changes.
    ///
    /// # Errors
    /// [`MetadataError`] if it is too long.
    pub async fn describe(&self, change: impl FnOnce(&mut Details)) -> Result<(), MetadataError> {
        self.core().describe(change).await
    }

    /// Changes [`Details::metadata`].
    ///
    /// # Errors
    /// [`MetadataError`] if it is too long.
    pub async fn set_metadata(&self, metadata: &BTreeMap<String, String>) -> Result<(), MetadataError> {
        self.describe(|details| details.metadata.clone_from(metadata)).await
    }
}
