//! A step check of the catalog: each name within a definition leads to an object, which knows of that where it has to.

use std::collections::{BTreeMap, BTreeSet};

use super::{Object, View};
use crate::names::{self, QualifiedName};
use crate::schema::{Table, Trigger};

/// The whole catalog.
pub(crate) type Objects = BTreeMap<QualifiedName, Object>;

pub(crate) fn check_cross_references(objects: &Objects) {
    let mut ids = BTreeSet::new();
    for (name, object) in objects {
        for (read, _) in View::of(object).into_iter().flat_map(|view| view.shapes) {
            assert!(objects.contains_key(&read), "the view {name:?} reads {read:?}, which does not exist");
        }
        match object {
            Object::Table(table) => {
                assert_eq!(table.qualified_name(), *name, "a table is stored under another name");
                assert!(ids.insert(table.id), "the table {name:?} has the number of another one");
                check_indexes(table, objects);
                check_foreign_keys(table, objects);
                check_domains_and_functions(table, objects);
            }
            Object::Domain(domain) => check_domains_and_functions(domain, objects),
            Object::Index(owner) => {
                let table = table_in(objects, owner);
                let is_known = table.all_indexes().any(|index| table.name_of_part(&index.name) == *name);
                assert!(is_known, "the table {owner:?} does not have its index {name:?}");
            }
            _ => {}
        }
    }
}

fn table_in<'a>(objects: &'a Objects, name: &QualifiedName) -> &'a Table {
    let Some(Object::Table(table)) = objects.get(name) else { panic!("the catalog names the missing table {name:?}") };
    table
}

fn check_domains_and_functions(table: &Table, objects: &Objects) {
    let domains = table.columns.iter().filter_map(|column| column.details.domain.as_deref()).map(QualifiedName::decode);
    let functions = table.extras.triggers.iter().map(Trigger::function_name);
    for name in domains.chain(functions).filter(|name| !names::is_system(&name.schema)) {
        assert!(objects.contains_key(&name), "{:?} needs {name:?}, which does not exist", table.name);
    }
}

fn check_indexes(table: &Table, objects: &Objects) {
    let mut numbers = BTreeSet::new();
    for index in table.all_indexes() {
        let name = table.name_of_part(&index.name);
        let expected = Object::Index(table.qualified_name());
        assert_eq!(objects.get(&name), Some(&expected), "the name of the index {name:?} does not lead to its table");
        assert!(numbers.insert(table.index_number(index)), "the index {name:?} has the prefix of another one");
    }
    // A new index can get the id of a dropped one, and would inherit its marks.
    let indexing = &table.extras.indexing;
    for id in indexing.unfinished.keys().chain(&indexing.sparse).chain(&indexing.hashed) {
        assert!(table.indexes.iter().any(|index| index.id == *id), "{:?} marks the missing index {id}", table.name);
    }
}

fn check_foreign_keys(table: &Table, objects: &Objects) {
    let name = &table.name;
    for key in &table.foreign_keys {
        let parent = table_in(objects, &key.parent());
        assert!(parent.referenced_by.contains(name), "{:?} does not know that {name:?} refers to it", parent.name);
        let unique = parent.indexes.iter().filter(|index| parent.is_key(index));
        let mut keys = unique
            .map(|index| index.columns.iter().map(|by| by.column).collect::<Vec<_>>())
            .chain([parent.primary_key.clone()]);
        let has_key = keys.any(|columns| BTreeSet::from_iter(&columns) == BTreeSet::from_iter(&key.referenced));
        assert!(has_key, "the foreign key {:?} of {name:?} refers to columns that are no key", key.name);
    }
    for child in table.children() {
        let refers = table_in(objects, &child).foreign_keys.iter().any(|key| key.table == *name);
        assert!(refers, "{name:?} lists {child:?}, which has no foreign key to it");
    }
}
