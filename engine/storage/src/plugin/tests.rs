use std::ops::Bound;

use super::*;
use crate::tests::{Subject, conforms};
use crate::{AnyStorage, BitCask, BitCaskOptions, Engine};
use engine_base::disk::{ErrorKind, MemDisk};
use engine_testing::faulty::FaultyDisk;

const DIR: &str = "a/store";

/// Has a file for each pair, whose name is the key in hexadecimal. It is not atomic, but uses [`Files`] for everything.
struct FilePerKey(Status);

const FILES: PluginEngine = PluginEngine::new("files", |files| {
    let mut store = FilePerKey(Status::default());
    store.count(files)?;
    Ok(Box::new(store))
});

fn name_of(key: &[u8]) -> String {
    key.iter().fold("k".to_owned(), |name, byte| format!("{name}{byte:02x}"))
}

fn read(files: &dyn Files, name: &str) -> Result<Pair, Error> {
    let damaged = |_| Error::Corrupt { path: name.to_owned(), offset: 0, reason: "no key".to_owned() };
    let key = (1..name.len()).step_by(2).map(|at| u8::from_str_radix(&name[at..at + 2], 16).map_err(damaged));
    let mut value = vec![0; files.len(name)? as usize];
    files.read_at(name, &mut value, 0)?;
    Ok((key.collect::<Result<_, _>>()?, value))
}

impl FilePerKey {
    fn count(&mut self, files: &dyn Files) -> Result<(), Error> {
        let pairs: Vec<Pair> = self.scan(files, (Bound::Unbounded, Bound::Unbounded)).collect::<Result<_, _>>()?;
        let size = pairs.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
        self.0 = Status { keys: pairs.len() as u64, size, ..Status::default() };
        Ok(())
    }
}

impl PluginStore for FilePerKey {
    fn get(&self, files: &dyn Files, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        match read(files, &name_of(key)) {
            Err(Error::Disk(error)) if error.kind == ErrorKind::NotFound => Ok(None),
            pair => Ok(Some(pair?.1)),
        }
    }

    fn scan<'a>(&'a self, files: &'a dyn Files, range: KeyRange) -> Pairs<'a> {
        assert!(!is_empty_range(&range));
        let pairs = files.list().unwrap().into_iter().map(|name| read(files, &name));
        Box::new(
            pairs.filter(move |pair| {
                pair.as_ref().map_or(true, |(key, _)| std::ops::RangeBounds::contains(&range, key))
            }),
        )
    }

    fn apply(&mut self, files: &dyn Files, batch: Batch) -> Result<(), Error> {
        for (key, value) in batch.operations {
            if key == b"escape" {
                files.create("../lock")?;
            }
            files.create("new")?;
            files.write_at("new", value.as_deref().unwrap_or_default(), 0)?;
            if key == b"durable" {
                files.sync("new")?;
                files.sync_names()?;
            }
            files.rename("new", &name_of(&key))?;
            if value.is_none() {
                files.remove(&name_of(&key))?;
            }
        }
        self.count(files)
    }

    fn flush(&mut self, files: &dyn Files) -> Result<(), Error> {
        Ok(files.sync_names()?)
    }

    fn status(&self) -> Status {
        self.0.clone()
    }
}

fn open(disk: &MemDisk) -> Result<AnyStorage<MemDisk>, Error> {
    AnyStorage::open_with(disk.clone(), DIR, Engine::Plugin(FILES.name()), &[FILES])
}

fn set(store: &mut impl Storage, key: &str) -> Result<(), Error> {
    store.apply(Batch { operations: vec![(key.into(), Some(b"value".to_vec()))] })
}

fn with_keys(keys: &[&str]) -> MemDisk {
    let disk = MemDisk::new();
    let mut store = open(&disk).unwrap();
    keys.iter().try_for_each(|key| set(&mut store, key)).unwrap();
    disk
}

struct OnDisk(MemDisk);

impl Subject for OnDisk {
    type Store = AnyStorage<MemDisk>;

    fn open(&mut self) -> Self::Store {
        open(&self.0).unwrap()
    }
}

#[test]
fn a_plugin_conforms() {
    conforms(|| OnDisk(MemDisk::new()));
}

#[cfg(unix)]
#[test]
fn a_store_on_files_can_be_shared() {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<AnyStorage<engine_base::disk::OsDisk>>();
}

/// The names are the stored format.
#[test]
fn a_directory_of_format_1_opens_with_its_engine() {
    let disk = MemDisk::new();
    disk.create_dir("a/store/data").unwrap();
    for name in ["plugin1.files", "data/k61"] {
        disk.open(&format!("{DIR}/{name}")).unwrap();
    }
    let store = AnyStorage::open_with(disk, DIR, Engine::BTree, &[FILES]).unwrap();
    assert_eq!((store.get(b"a"), store.status().name), (Ok(Some(Vec::new())), "files"));
    assert_eq!(store.engine(), Some(Engine::Plugin(FILES.name())));
}

#[test]
fn a_program_without_the_plugin_refuses_its_directory() {
    let disk = with_keys(&["a"]);
    let before = disk.list(DIR).unwrap();
    let other = PluginEngine { name: "other", ..FILES };
    for new in [Engine::BTree, Engine::BitCask, Engine::Lsm, Engine::Plugin(other.name())] {
        for result in
            [AnyStorage::open_with(disk.clone(), DIR, new, &[other]), AnyStorage::open_empty(disk.clone(), DIR, new)]
        {
            let error = result.err().unwrap();
            assert_eq!(error, Error::MissingEngine { path: DIR.into(), engine: FILES.name() });
            assert!(!error.is_loss());
        }
    }
    let error = PluginStorage::open_empty(disk.clone(), DIR, other).err().unwrap();
    assert!(error.to_string().ends_with("it has a store of the engine files, not of other"), "{error}");
    // So does a program that knows no markers.
    assert!(!BitCask::open(disk.clone(), DIR, BitCaskOptions::default()).err().unwrap().is_loss());
    assert_eq!(disk.list(DIR).unwrap(), before);
    assert_eq!(open(&disk).unwrap().status().keys, 1);
}

#[test]
fn a_missing_engine_creates_nothing() {
    let disk = MemDisk::new();
    let result = AnyStorage::open(disk.clone(), DIR, Engine::Plugin(FILES.name()));
    assert!(matches!(result, Err(Error::MissingEngine { .. })));
    assert!(disk.list("").unwrap().is_empty());
}

#[test]
fn a_plugin_leaves_the_store_of_a_built_in_engine_alone() {
    for engine in [Engine::BTree, Engine::BitCask, Engine::Lsm] {
        let disk = MemDisk::new();
        drop(AnyStorage::open(disk.clone(), DIR, engine).unwrap());
        assert!(PluginStorage::open(disk.clone(), DIR, FILES).is_err());
        assert_eq!(open(&disk).unwrap().engine(), Some(engine));
    }
}

#[test]
fn doubtful_markers_are_refused() {
    for (markers, reason) in [(&["plugin2.files"][..], "later version"), (&["plugin1.a", "plugin1.b"], "has both")] {
        let disk = MemDisk::new();
        disk.create_dir(DIR).unwrap();
        for marker in markers {
            disk.open(&format!("{DIR}/{marker}")).unwrap();
        }
        let error = open(&disk).err().unwrap();
        assert!(error.to_string().contains(reason) && !error.is_loss(), "{error}");
    }
}

#[test]
fn one_handle_has_a_store_open() {
    let disk = MemDisk::new();
    let _store = open(&disk).unwrap();
    assert!(matches!(open(&disk), Err(Error::Disk(error)) if error.kind == ErrorKind::Locked));
}

#[test]
fn damage_names_its_file_and_can_be_set_aside() {
    let disk = with_keys(&["a"]);
    disk.open("a/store/data/kzz").unwrap();
    assert!(matches!(open(&disk), Err(Error::Corrupt { path, .. }) if path == "a/store/data/kzz"));
    let mut store = PluginStorage::open_empty(disk.clone(), DIR, FILES).unwrap();
    assert_eq!(store.status().keys, 0);
    assert_eq!(disk.list("a/store/damaged").unwrap(), ["k61", "kzz"]);
    set(&mut store, "b").unwrap();
    drop(store);
    assert_eq!(open(&disk).unwrap().status().keys, 1);
}

#[test]
fn an_interrupted_emptying_leaves_no_part_of_the_store() {
    let disk = with_keys(&["a", "b"]);
    disk.create_dir("a/store/damaged").unwrap();
    disk.open("a/store/emptying").unwrap();
    disk.rename("a/store/data/k61", "a/store/damaged/k61").unwrap();
    assert_eq!(open(&disk).unwrap().status().keys, 0);
    assert_eq!(disk.list("a/store/damaged").unwrap(), ["k61", "k62"]);
    assert!(!disk.exists("a/store/emptying").unwrap());
}

#[test]
fn a_failed_write_ends_the_use_of_the_store() {
    let mut store = open(&with_keys(&["a"])).unwrap();
    let error = set(&mut store, "escape").unwrap_err();
    assert!(error.to_string().ends_with("not the plain name of a file"), "{error}");
    assert_eq!(store.get(b"a"), Err(error.clone()));
    assert_eq!(store.scan((Bound::Unbounded, Bound::Unbounded)).collect::<Vec<_>>(), [Err(error.clone())]);
    assert_eq!((set(&mut store, "b"), store.flush()), (Err(error.clone()), Err(error)));
}

#[test]
fn names_of_engines_fit_into_names_of_files() {
    assert_eq!(EngineName::new("log_2").unwrap().as_str(), "log_2");
    assert!(EngineName::new(&"x".repeat(32)).is_some());
    for wrong in ["", "Log", "2log", "a.b", "a/b", "é", &"x".repeat(33)] {
        assert_eq!(EngineName::new(wrong), None, "{wrong}");
    }
}

#[test]
fn a_sync_without_space_ends_the_use_of_the_store() {
    for (operation, is_harmless) in [("write", true), ("sync", false), ("sync directory", false)] {
        let disk = FaultyDisk::default();
        let mut store = PluginStorage::open(disk.clone(), DIR, FILES).unwrap();
        disk.fail(Some((operation, ErrorKind::NoSpace)));
        assert_eq!(set(&mut store, "durable").unwrap_err().is_full(), is_harmless, "{operation}");
        disk.fail(None);
        assert_eq!(store.flush().is_ok(), is_harmless, "{operation}");
    }
}

#[test]
fn damage_that_the_disk_finds_keeps_its_path() {
    let directory = Directory::enter(MemDisk::new(), DIR, FILES.name()).unwrap();
    let error =
        Error::from(engine_base::disk::Error::new("read", "a/store/data/k61", ErrorKind::Damaged { offset: 0 }));
    assert_eq!(directory.locate(error.clone()), error);
}
