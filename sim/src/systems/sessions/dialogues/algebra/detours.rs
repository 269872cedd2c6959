//! Queries that return their input unchanged, so they need no model: through arrays, series, and volatile functions.

use super::tree::{Alias, Generator, Relation};

/// `@` is the input, and `#` a number that differs for each row of `v`.
const DETOURS: [&str; 12] = [
    "SELECT unnest(array_agg(a)), unnest(array_agg(b)), unnest(array_agg(c)) FROM @",
    "SELECT a, b, unnest(array_agg(c)) FROM @ GROUP BY a, b",
    "SELECT a, b, e FROM @, unnest(ARRAY[b, c, a]) WITH ORDINALITY u (e, n) WHERE n = 2",
    "SELECT a, b, c FROM (SELECT a, b, c, count(*) n FROM @ GROUP BY a, b, c) g, generate_series(1, n) i",
    "SELECT a, b, c FROM (SELECT *, generate_series(1, 2) m, generate_series(1, 3) n FROM @) g WHERE m IS NULL",
    "SELECT min(a), max(b), min(c) FROM @ GROUP BY #",
    "SELECT a, b, c FROM (SELECT DISTINCT *, # n FROM @) g",
    "SELECT a, b, c FROM (SELECT *, # n FROM @) g WHERE n = n",
    "SELECT a, b, c FROM (SELECT *, count(*) OVER (PARTITION BY #) n FROM @) g WHERE n = 1",
    "SELECT a, b, c FROM (SELECT DISTINCT a, b, c, n FROM @, LATERAL (SELECT # n, v.b m) l) g",
    "WITH g AS (SELECT *, # n FROM @) SELECT x.a, y.b, y.c FROM g x FULL JOIN g y USING (n)",
    "WITH g AS (SELECT *, # n FROM @) SELECT a, b, (SELECT c FROM g y WHERE y.n = x.n) FROM g x",
];

/// A volatile subquery runs again for each outer row that it reads, even if the rows are equal.
const SERIALS: [&str; 4] = [
    "@",
    "@",
    "(SELECT @ WHERE v.b IS NOT DISTINCT FROM v.b)",
    "(SELECT (SELECT @ WHERE v.b IS NOT DISTINCT FROM v.b))",
];

impl Generator<'_> {
    pub fn detour(&mut self, scope: &[Alias]) -> Relation {
        let (_, input) = self.filtered(scope);
        let serial = self.scene.choose(&SERIALS).replace('@', &format!("nextval('serial{}')", self.scene.id));
        input.within("(SELECT * FROM @) v").within(&self.scene.choose(&DETOURS).replace('#', &serial))
    }
}
