//! Keeps the modules of a crate in layers. The compiler allows cycles between modules, so a test reads the source.
//!
//! Code could depend on a higher layer in three ways:
//!
//! 1. By a path, in a `use` or anywhere else: `crate::binder::Scope`, or `super::super::binder::Scope`.
//! 2. By a name that the root of the crate exports, such as `crate::Plan`. No layer may use these.
//! 3. By a method that a higher layer adds to a type of a lower one. A call of it needs no import.
//!
//! Tests may use any layer.

#![expect(clippy::disallowed_methods, reason = "reads the crate's source")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

type Layers = &'static [&'static str];

fn layer_named(layers: Layers, name: &str) -> Option<usize> {
    layers.iter().position(|layer| *layer == name)
}

/// A file without its comments, strings and tests.
struct Source {
    /// From `src` on.
    path: PathBuf,
    layers: Layers,
    layer: usize,
    /// Words, `::`, and other single characters.
    tokens: Vec<String>,
    /// The line of each token.
    lines: Vec<usize>,
}

impl Source {
    fn new(layers: Layers, path: &Path, text: &str) -> Self {
        let module = path.iter().next().unwrap().to_str().unwrap().trim_end_matches(".rs");
        let layer =
            layer_named(layers, module).unwrap_or_else(|| panic!("{module} is no layer: move it, or add it to LAYERS"));
        let mut source = Self { path: path.into(), layers, layer, tokens: Vec::new(), lines: Vec::new() };
        let mut rest = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let mut line = 1;
        while !rest.is_empty() {
            let token;
            (token, rest) = rest.split_at(token_length(rest));
            if !token.starts_with(char::is_whitespace) && !token.starts_with("//") && !token.contains('"') {
                source.tokens.push(token.into());
                source.lines.push(line);
            }
            line += token.matches('\n').count();
        }
        source
    }

    /// Empty beyond the end.
    fn token(&self, at: usize) -> &str {
        self.tokens.get(at).map_or("", String::as_str)
    }

    fn has_at(&self, at: usize, tokens: &[&str]) -> bool {
        tokens.iter().zip(at..).all(|(token, at)| self.token(at) == *token)
    }

    fn find(&self, tokens: &[&str]) -> impl Iterator<Item = usize> {
        (0..self.tokens.len()).filter(move |&at| self.has_at(at, tokens))
    }

    fn place(&self, at: usize) -> String {
        format!("{}:{}", self.path.display(), self.lines[at])
    }

    /// The tokens between a `{` and its `}`, without those in further braces.
    fn within_braces(&self, open: usize) -> Vec<usize> {
        let mut depth = 0;
        let mut inner = Vec::new();
        for at in open..self.tokens.len() {
            match self.token(at) {
                "{" => depth += 1,
                "}" if depth == 1 => break,
                "}" => depth -= 1,
                _ if depth == 1 => inner.push(at),
                _ => {}
            }
        }
        inner
    }

    /// Where paths name an item of the crate's root: `a` and `c` in `crate::{a::b, c}`.
    fn names_in_root(&self) -> Vec<usize> {
        let depth = self.path.iter().filter(|part| *part != "mod.rs").count();
        let supers = ["super", "::"].repeat(depth);
        let after_crate = self.find(&["crate", "::"]).map(|at| at + 2);
        let after_supers = self.find(&supers).map(|at| at + supers.len());
        let mut names = Vec::new();
        for at in after_crate.chain(after_supers) {
            if self.token(at) == "{" {
                names.extend(self.within_braces(at).into_iter().filter(|at| matches!(self.token(at - 1), "{" | ",")));
            } else {
                names.push(at);
            }
        }
        names
    }

    /// The functions in blocks `impl Type { … }` that are not private, each after its type.
    fn methods(&self) -> Vec<(&str, &str)> {
        let mut methods = Vec::new();
        for start in self.find(&["impl"]).filter(|&at| at == 0 || self.lines[at - 1] < self.lines[at]) {
            let open = (start..self.tokens.len()).find(|&at| self.token(at) == "{").unwrap();
            let mut depth = 0;
            let mut outside_generics = (start..open).map(|at| self.token(at)).filter(|&token| {
                depth += i32::from(token == "<") - i32::from(token == ">");
                depth == 0 && token != ">"
            });
            let (Some(owner), None) = (outside_generics.nth(1), outside_generics.next()) else { continue };
            let functions = self.within_braces(open).into_iter().filter(|&at| self.token(at) == "fn");
            let visible = functions.filter(|&at| matches!(self.token(at - 1), "pub" | ")" | "const"));
            methods.extend(visible.map(|at| (owner, self.token(at + 1))));
        }
        methods
    }
}

/// The length of the word, comment, literal or other token at the start of a text.
fn token_length(text: &str) -> usize {
    let through = |end: &str, from: usize| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    let word = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let hashes = text[word..].bytes().take_while(|&byte| byte == b'#').count();
    let mut chars = text.chars();
    match (chars.next().unwrap(), chars.next(), chars.next()) {
        _ if matches!(&text[..word], "r" | "br") && text[word + hashes..].starts_with('"') => {
            through(&format!("\"{}", "#".repeat(hashes)), word + hashes + 1)
        }
        _ if word > 0 => word,
        ('/', Some('/'), _) => through("\n", 0),
        (':', Some(':'), _) => 2,
        ('\'', Some('\\'), _) => through("'", 3),
        ('\'', Some(c), Some('\'')) => c.len_utf8() + 2,
        ('"', ..) => {
            let mut end = 1;
            while text.as_bytes()[end] != b'"' {
                end += if text.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            end + 1
        }
        (c, ..) => c.len_utf8(),
    }
}

fn upward_paths(source: &Source) -> Vec<String> {
    let objection = |at: usize| match (source.token(at), layer_named(source.layers, source.token(at))) {
        (name, None) => Some(format!("{}: take {name} from the module that defines it", source.place(at))),
        (name, Some(layer)) => (layer > source.layer)
            .then(|| format!("{}: {name} is above {}", source.place(at), source.layers[source.layer])),
    };
    source.names_in_root().into_iter().filter_map(objection).collect()
}

/// Without types, `.method(` is only conclusive if no lower layer has a function of the same name.
fn upward_calls(source: &Source, all: &[Source]) -> Vec<String> {
    let below = || all.iter().filter(|other| other.layer < source.layer);
    let defines = |file: &Source, keyword: &str, name: &str| file.find(&[keyword, name]).next().is_some();
    let mut found = Vec::new();
    let methods = source.methods();
    for owner in methods.iter().map(|(owner, _)| *owner).collect::<BTreeSet<_>>() {
        let has_owner = |file: &&Source| defines(file, "struct", owner) || defines(file, "enum", owner);
        if all.iter().filter(|other| other.layer == source.layer).any(|file| has_owner(&file)) {
            continue;
        }
        let Some(home) = below().filter(has_owner).map(|file| file.layer).max() else { continue };
        for (_, method) in methods.iter().filter(|(other, _)| *other == owner) {
            let is_unique = !below().any(|file| defines(file, "fn", method));
            for file in below().filter(|file| file.layer >= home) {
                let (by_path, by_dot) = ([owner, "::", method], [".", method, "("]);
                for at in file.find(&by_path).chain(file.find(&by_dot).filter(|_| is_unique)) {
                    found.push(format!("{}: {owner}::{method} is in {}", file.place(at), source.path.display()));
                }
            }
        }
    }
    found
}

fn read(root: &Path, directory: &Path, sources: &mut Vec<(PathBuf, String)>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests" || name == "lib" || name == "main") {
            continue;
        }
        if path.is_dir() {
            read(root, &path, sources);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            sources.push((path.strip_prefix(root).unwrap().into(), std::fs::read_to_string(&path).unwrap()));
        }
    }
}

/// Returns each use of a higher layer in these files, which have their paths from `src` on, and their texts. `layers` are the
/// top-level modules, the lowest first.
pub fn violations_in(layers: Layers, files: &[(PathBuf, String)]) -> Vec<String> {
    let sources: Vec<Source> = files.iter().map(|(path, text)| Source::new(layers, path, text)).collect();
    sources.iter().flat_map(|source| [upward_paths(source), upward_calls(source, &sources)]).flatten().collect()
}

/// Checks the crate in a folder. `exceptions` are pieces of code that may name anything, such as the `pub use` for an old path.
pub fn assert_layered(folder: &str, layers: Layers, exceptions: &[&str]) {
    let root = Path::new(folder).join("src");
    let mut files = Vec::new();
    read(&root, &root, &mut files);
    for layer in layers {
        assert!(
            root.join(layer).exists() || root.join(layer).with_extension("rs").exists(),
            "the layer {layer} is gone"
        );
    }
    for (_, text) in &mut files {
        for exception in exceptions {
            *text = text.replace(exception, "");
        }
    }
    let found = violations_in(layers, &files);
    assert!(found.is_empty(), "move what is shared down, or hand it down through a trait:\n{}", found.join("\n"));
}
