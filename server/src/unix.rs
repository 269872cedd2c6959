//! The Unix socket for clients, under the name at which psql looks for it: `.s.PGSQL.` and the port.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use tokio::net::UnixListener;

use crate::failure::Error;

/// Removes the file when it is dropped.
pub struct SocketFile(PathBuf);

/// Listens in `directory`. It replaces a socket that a killed server has left, but no other file.
pub fn listen(directory: &Path, port: u16) -> Result<(UnixListener, SocketFile), Error> {
    let path = directory.join(format!(".s.PGSQL.{port}"));
    let bind = || {
        if is_stale(&path) {
            fs::remove_file(&path)?;
        }
        let listener = UnixListener::bind(&path)?;
        let file = SocketFile(path.clone());
        // As with loopback, each user of the machine can connect. The mode of the directory can narrow that.
        fs::set_permissions(&path, Permissions::from_mode(0o777))?;
        Ok((listener, file))
    };
    bind().map_err(|reason| Error::UnixSocket { path: path.clone(), reason })
}

fn is_stale(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket())
        && UnixStream::connect(path).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // A file that stays is replaced at the next start.
        let _ = fs::remove_file(&self.0);
    }
}
