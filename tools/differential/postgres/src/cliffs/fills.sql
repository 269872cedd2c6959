-- For the tables with the names $1 in the schema $2: the OID, and a script that fills the table with @rows rows.
-- The script drops the foreign keys, because the tables that they refer to may be empty.
SELECT c.oid, concat(
  (SELECT string_agg(format('ALTER TABLE %I DROP CONSTRAINT %I;', relname, conname), '')
   FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f'),
  format('INSERT INTO %I (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM generate_series(1, @rows) g; ANALYZE %1$I',
    relname, string_agg(quote_ident(attname), ', '), string_agg(format(value, number, format_type(atttypid, atttypmod)), ', ')))
FROM pg_class c
JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
JOIN pg_type t ON t.oid = atttypid,
LATERAL (SELECT
  CASE WHEN EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisunique AND attnum = ANY (indkey))
    THEN 'g' ELSE '((g + 4) / 5)' END AS number,
  CASE
    WHEN typname = 'numeric' THEN '(%s / 1001.0)::%s'
    WHEN typcategory IN ('N', 'S') THEN '%s::%s'
    WHEN typname IN ('json', 'jsonb', 'bytea') THEN '%s::text::%s'
    WHEN typname = 'uuid' THEN 'md5(%s::text)::%s'
    WHEN typname = 'bool' THEN '%s %% 2 = 0'
    WHEN typname IN ('time', 'interval') THEN '(%s * interval ''1 s'')::%s'
    WHEN typcategory = 'D' THEN '(date ''2000-01-01'' + %s)::%s'
    WHEN typcategory = 'I' THEN '(''10.0.'' || %1$s / 256 || ''.'' || %1$s %% 256)::%2$s'
    WHEN typcategory = 'A' THEN 'ARRAY[%s]::%s'
    ELSE 'NULL'
  END AS value) AS generated
WHERE relkind = 'r' AND lower(relname) = ANY ($1) AND relnamespace = to_regnamespace($2)
GROUP BY c.oid, relname
