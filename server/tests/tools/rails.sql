-- Modelled on Active Record (MIT): rails/rails, connection_adapters/postgresql/schema_statements.rb.
SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_.*' AND nspname = ANY (current_schemas(false));
SELECT current_schema, pg_encoding_to_char(encoding), datcollate, datctype FROM pg_database
  WHERE datname = current_database();
SELECT typname, typdelim, typinput, typtype, rngsubtype FROM pg_type LEFT JOIN pg_range ON rngtypid = oid
  WHERE typname IN ('int4', 'phase', 'positive') OR typinput = 'array_in'::regproc AND typelem = 23 ORDER BY 1;
SELECT attname, format_type(atttypid, atttypmod), pg_get_expr(adbin, adrelid), attnotnull, attidentity, attgenerated,
    col_description(attrelid, attnum) AS comment
  FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
  WHERE attrelid = '"planets"'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum;
SELECT DISTINCT relname, indisunique, indkey, pg_get_indexdef(indexrelid), obj_description(oid, 'pg_class'),
    ARRAY(SELECT pg_get_indexdef(indexrelid, n + 1, true) FROM generate_subscripts(indkey, 1) n ORDER BY n)
  FROM pg_index JOIN pg_class ON oid = indexrelid
  WHERE indisprimary = 'f' AND relkind IN ('i', 'I') AND relname ~ '^planets_(?:[^l]|li)' ORDER BY 1;
SELECT attname FROM (SELECT *, generate_subscripts(indkey, 1) n FROM pg_index WHERE indisprimary) keys
  JOIN pg_attribute ON attrelid = indrelid AND attnum = keys.indkey[keys.n]
  WHERE indrelid = '"Sky"."moons"'::regclass ORDER BY n;
SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
  WHERE indrelid = '"Sky".moons'::regclass AND indisprimary ORDER BY array_position(indkey, attnum);
SELECT attname, s.relname, pg_get_serial_sequence('planets', attname)
  FROM pg_class s, pg_attribute, pg_depend, pg_constraint
  WHERE s.oid = objid AND s.relkind = 'S' AND attrelid = refobjid AND attnum = refobjsubid AND conrelid = attrelid
    AND attnum = conkey[1] AND contype = 'p' AND classid = 'pg_class'::regclass AND refobjid = 'planets'::regclass;
SELECT seqmin FROM pg_sequence WHERE seqrelid = 'public.tickets'::regclass;
SELECT conname AS name, confrelid::regclass::text, attname AS column, confupdtype, confdeltype, convalidated AS valid,
    condeferrable AS deferrable, condeferred AS deferred,
    (SELECT array_agg(attname ORDER BY n) FROM (SELECT n, confkey[n] AS number FROM generate_subscripts(confkey, 1) n) k
      JOIN pg_attribute ON attrelid = confrelid AND attnum = k.number)
  FROM pg_constraint JOIN pg_attribute ON attnum = conkey[1] AND attrelid = conrelid WHERE contype = 'f' ORDER BY 1;
SELECT pg_get_constraintdef(oid, true), pg_get_constraintdef(oid), conkey FROM pg_constraint WHERE conname = 'large';
SELECT type.typname, array_agg(enum.enumlabel ORDER BY enum.enumsortorder) AS value
  FROM pg_enum AS enum JOIN pg_type AS type ON type.oid = enum.enumtypid GROUP BY type.OID, type.typname ORDER BY 1;
SELECT name, installed_version IS NOT NULL FROM pg_available_extensions WHERE name IN ('citext', 'ltree') ORDER BY 1;
SELECT 'character varying(5)'::regtype::oid, 'timestamp(6)'::regtype::oid, 'decimal(3,1)[]'::regtype::oid;
