//! Queries that return their input unchanged, so they need no model: through arrays, volatile functions, and ambiguous names.

use super::tree::{Alias, Generator, Relation};

/// `@` is the input, and `#` a number that differs for each row of `v`.
const DETOURS: [&str; 26] = [
    "SELECT a, b, c FROM (SELECT *, row_number() OVER (PARTITION BY b ORDER BY c) FROM @) g",
    "SELECT a, b, c FROM @ WHERE # BETWEEN 1 AND 1000000000 AND # NOT IN (0, -1) AND (a = a OR a IS NULL)",
    "WITH RECURSIVE g AS (SELECT * FROM @), h AS (SELECT * FROM g WHERE a = b UNION ALL \
     SELECT * FROM g WHERE (a = b) IS NOT TRUE) SELECT * FROM h",
    "WITH RECURSIVE g AS (SELECT * FROM @), h AS (SELECT *, 0 n FROM g UNION ALL \
     SELECT a, b, c, n + 1 FROM h WHERE n < 2) SELECT a, b, c FROM h WHERE n = 1",
    "SELECT a AS b, b AS a, c FROM @ ORDER BY a, v.a, b IS NULL",
    "SELECT a, b, (SELECT c FROM (SELECT v.c AS a) v (c)) FROM @",
    "SELECT x.* FROM @, LATERAL (SELECT v.*) x",
    "SELECT y.* FROM @, LATERAL (SELECT v.b) x, LATERAL (SELECT a, x.b, (SELECT (SELECT c))) y",
    "SELECT (SELECT min(v.a)), (SELECT v.b), max(c) FROM @ GROUP BY #, b",
    "SELECT a, b, first_value(c) OVER (w ORDER BY b) FROM @ WINDOW w AS (PARTITION BY c)",
    "WITH g AS (SELECT c, a, b FROM @) SELECT * FROM (WITH g AS (SELECT a, b, c FROM g) SELECT * FROM g) h",
    "WITH g AS (SELECT * FROM @), h AS (SELECT * FROM g) SELECT * FROM h INTERSECT ALL SELECT * FROM g",
    "WITH g AS (SELECT * FROM @) SELECT * FROM g WHERE (a, b) IS NULL UNION ALL SELECT * FROM g WHERE NOT (a, b) IS NULL",
    "WITH g AS (SELECT * FROM @) SELECT a, b, c FROM (SELECT DISTINCT c, a FROM g) h NATURAL RIGHT JOIN g",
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
