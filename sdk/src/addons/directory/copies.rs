//! Updates a program's copy of block metadata or temperatures with the server's changes.

use meetpoint_proto::directory::copy::{MetadataCopy, TemperatureCopy};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::client::JSON;
use super::{Directory, DirectoryError};
use crate::network::http::HttpError;

impl Directory {
    /// Brings a copy of the metadata of all blocks of the cluster up to date. Begin with an empty one, and keep it: the next call gets only
    /// what has changed.
    ///
    /// # Errors
    /// [`DirectoryError`]. Another call goes on where this one has ended.
    pub async fn sync_metadata(&self, copy: &mut MetadataCopy) -> Result<(), DirectoryError> {
        while copy.answer(self.ask("metadata", &copy.question()).await?) {}
        Ok(())
    }

    /// Brings a copy of the temperatures up to date. Those of blocks that were not used since the last call need no bytes.
    ///
    /// # Errors
    /// As [`Directory::sync_metadata`].
    pub async fn sync_temperatures(&self, copy: &mut TemperatureCopy) -> Result<(), DirectoryError> {
        while copy.answer(self.ask("temperature", &copy.question()).await?) {}
        Ok(())
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        what: &str,
        question: &(impl Serialize + Sync),
    ) -> Result<T, DirectoryError> {
        let body = serde_json::to_vec(question).map_err(|_| HttpError::BadAnswer)?;
        self.compare(what, JSON, &body).await
    }
}
