//! Opens a database whose files are encrypted.

use std::path::Path;

use super::{DATA, Database, DatabaseOptions};
use crate::disk::{EncryptedDisk, EncryptionKey, OsDisk};
use crate::sql::Failure;
use crate::storage::{self, AnyStorage, Engine};

impl Database<AnyStorage<EncryptedDisk<OsDisk>>> {
    /// Like [`Database::open_any`], but all files are encrypted, the temporary ones too. Fails without changing a file if the
    /// key is wrong, or if the directory has a database that is not encrypted.
    ///
    /// ```
    /// use engine::Database;
    /// use engine::database::DatabaseOptions;
    /// use engine::disk::{EncryptionKey, Entropy, OsDisk, rotate_key};
    /// use engine::storage::Engine;
    ///
    /// # let place = tempfile::tempdir()?;
    /// # let path = place.path();
    /// let entropy = Entropy::from_os()?;
    /// let (old, new) = (EncryptionKey::generate(&entropy), EncryptionKey::generate(&entropy));
    /// let open = |key| Database::open_encrypted(path, key, Engine::BTree, DatabaseOptions::default());
    /// open(&old)?.session().execute("CREATE TABLE t AS SELECT 'a secret'")?;
    ///
    /// rotate_key(&OsDisk::new(path.into()), &old, &new, &entropy)?;
    /// assert!(open(&old).is_err() && Database::open(path).is_err());
    /// open(&new)?.session().execute("TABLE t")?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn open_encrypted(
        path: impl AsRef<Path>,
        key: &EncryptionKey,
        new: Engine,
        options: DatabaseOptions,
    ) -> Result<Self, Failure> {
        let disk = OsDisk::create(path.as_ref()).and_then(|disk| EncryptedDisk::new(disk, Some(key)));
        Self::on_any(AnyStorage::open(disk.map_err(storage::Error::from)?, DATA, new)?, options)
            .map(Self::with_upkeep_thread)
    }
}

/// The directory of a database without a key. Refuses an encrypted one, which would look damaged.
pub(super) fn plain_directory(path: &Path) -> Result<OsDisk, storage::Error> {
    let disk = OsDisk::create(path)?;
    EncryptedDisk::without_key(disk.clone())?;
    Ok(disk)
}
