-- Modelled on SQLx (MIT or Apache 2.0): launchbadge/sqlx, sqlx-postgres/src/connection/describe.rs.
PREPARE by_name(text) AS SELECT oid::regtype::text, typtype, typcategory, typrelid::regclass, typelem::regtype,
  typbasetype::regtype FROM pg_type WHERE oid = $1::regtype::oid;
EXECUTE by_name('"Sky".size');
EXECUTE by_name('_phase');
EXECUTE by_name('positive');
EXECUTE by_name('planets');
EXECUTE by_name('citext[]');
SELECT 'planets'::regclass::oid AS planets \gset
PREPARE origin AS SELECT attname, $1::oid::regclass::text FROM pg_attribute WHERE attnum = $2 AND attrelid = $1;
EXECUTE origin(:planets, 3);
PREPARE nullable AS SELECT n, attnotnull
  FROM ((SELECT 1 AS n, $1::int4 AS relation, $2::int2 AS number) UNION ALL (SELECT 2, $3::int4, $2::int2)) AS wanted
  LEFT JOIN pg_attribute ON relation IS NOT NULL AND attrelid = relation AND attnum = number ORDER BY n;
EXECUTE nullable(:planets, 1, NULL);
