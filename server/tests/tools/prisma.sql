-- Modelled on Prisma (Apache 2.0): prisma/prisma-engines, schema-engine/sql-schema-describer/src/postgres*.
PREPARE tables AS SELECT namespace.nspname AS namespace, relname, relhassubclass AND relkind = 'p', relrowsecurity,
    reloptions, obj_description(class.oid, 'pg_class')
  FROM pg_class class JOIN pg_namespace AS namespace ON namespace.oid = relnamespace
  WHERE relkind = 'r' AND relispartition = 'f' AND nspname = ANY ($1) ORDER BY namespace, 2;
EXECUTE tables('{public,Sky}');
PREPARE columns AS SELECT table_name, column_name, format_type(atttypid, atttypmod), data_type, udt_schema, udt_name,
    numeric_precision, numeric_scale, numeric_precision_radix, datetime_precision, character_maximum_length,
    is_nullable, is_identity, pg_get_expr(adbin, adrelid), col_description(attrelid, ordinal_position)
  FROM information_schema.columns JOIN pg_attribute ON attname = column_name
  JOIN (SELECT c.oid, relname, nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace AND nspname = ANY ($1)
    WHERE reltype > 0) AS oid ON oid.oid = attrelid AND relname = table_name AND nspname = table_schema
  LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum AND table_schema = nspname
  WHERE table_schema = ANY ($1) AND domain_name IS DISTINCT FROM 'modest' ORDER BY 1, ordinal_position;
EXECUTE columns('{public,Sky}');
SELECT conname, a.attname, b.attname, confdeltype, confupdtype, condeferrable, condeferred
  FROM (SELECT *, unnest(conkey) AS own, unnest(confkey) AS other, generate_subscripts(conkey, 1) AS n
    FROM pg_constraint WHERE contype = 'f' ORDER BY n) pairs
  JOIN pg_attribute a ON a.attrelid = conrelid AND a.attnum = own
  JOIN pg_attribute b ON b.attrelid = confrelid AND b.attnum = other ORDER BY 1, n;
WITH parts AS (SELECT indrelid, indexrelid, indisunique, unnest(indkey) AS number, generate_subscripts(indkey, 1) AS n,
    unnest(indclass) AS class, unnest(indoption) AS bits
  FROM pg_index WHERE array_position(indkey::int2[], 0::int2) IS NULL AND NOT indisexclusion)
SELECT relname, n, attname, indisunique, amname, opcname, opcdefault, bits & 1, bits & 2, condeferrable
  FROM parts JOIN pg_class i ON i.oid = indexrelid JOIN pg_namespace s ON s.oid = relnamespace
  JOIN pg_attribute ON attrelid = indrelid AND attnum = number JOIN pg_am m ON m.oid = relam
  LEFT JOIN pg_opclass o ON o.oid = class LEFT JOIN pg_constraint ON conindid = indexrelid AND contype <> 'f'
  WHERE nspname = ANY ('{public,Sky}') ORDER BY 1, 2;
SELECT sequence_name, start_value::INT8, minimum_value::INT8, maximum_value::INT8, increment::INT8, cycle_option AS cycle
  FROM information_schema.sequences ORDER BY 1;
SELECT typname, enumlabel, obj_description(t.oid, 'pg_type') FROM pg_type t JOIN pg_enum ON enumtypid = t.oid
  ORDER BY enumsortorder, 1;
SELECT viewname, definition IS NOT NULL FROM pg_views views WHERE schemaname = ANY ('{public,Sky}') ORDER BY 1;
SELECT lanname, pg_get_functiondef(p.oid) FROM pg_proc p LEFT JOIN pg_language l ON l.oid = prolang
  WHERE proname IN ('twice', 'heavy', 'phases', 'forget', 'mark') ORDER BY proname;
SELECT extname, extversion, extrelocatable, nspname FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace
  ORDER BY 1;
