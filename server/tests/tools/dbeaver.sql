-- Modelled on DBeaver (Apache 2.0): dbeaver/dbeaver, org/jkiss/dbeaver/ext/postgresql/model/PostgreSchema.java.
SELECT nspname, nspacl, description FROM pg_namespace
  LEFT JOIN pg_description ON objoid = oid AND objsubid = 0 AND classoid = 'pg_namespace'::regclass
  WHERE nspname IN ('public', 'Sky') ORDER BY 1;
SELECT relname, relkind, relpersistence, relnatts, relacl, description, pg_get_expr(relpartbound, oid),
    pg_get_partkeydef(oid)
  FROM (SELECT c.* FROM pg_class c) c LEFT JOIN pg_description ON objoid = oid AND objsubid = 0
  WHERE relnamespace = 2200 AND relkind NOT IN ('i', 'I', 'c') ORDER BY 1;
SELECT attname, attnum, attlen, attndims, objid::regclass FROM pg_attribute
  LEFT JOIN pg_depend ON refobjid = attrelid AND refobjsubid = attnum AND deptype = 'i' AND classid = refclassid
  WHERE attrelid = '"Sky".moons'::regclass AND attnum > 0 ORDER BY attnum;
SELECT conname, contype, conkey, confkey, confmatchtype, t.relname, r.relname, description
  FROM pg_constraint c JOIN pg_class t ON t.oid = conrelid LEFT JOIN pg_class r ON r.oid = confrelid
  LEFT JOIN pg_description ON objoid = c.oid WHERE connamespace <> 11 ORDER BY 1;
SELECT relname, indkey AS keys, indoption, indcollation, indnatts, indimmediate, description,
    pg_get_expr(indpred, indrelid), pg_get_expr(indexprs, indrelid, true) IS NULL, pg_get_indexdef(oid, 2, true)
  FROM pg_index JOIN pg_class ON oid = indexrelid LEFT JOIN pg_description ON objoid = oid
  WHERE relnamespace = 2200 ORDER BY 1;
SELECT oid::regprocedure, prokind, proargtypes, proargmodes, proargnames, provariadic, prorettype::regtype, proacl,
    pg_get_expr(proargdefaults, 0), description
  FROM pg_proc LEFT JOIN pg_description ON objoid = oid
  WHERE proname IN ('twice', 'heavy', 'phases', 'forget', 'mark') ORDER BY proname;
SELECT tgname, tgtype, tgenabled, tgattr, tgargs, proname, pg_get_triggerdef(t.oid)
  FROM pg_trigger t LEFT JOIN pg_proc p ON p.oid = tgfoid WHERE NOT tgisinternal ORDER BY 1;
SELECT typname, relkind, format_type(nullif(typbasetype, 0), typtypmod), typnotnull
  FROM pg_type LEFT JOIN pg_class c ON c.oid = typrelid
  WHERE typnamespace = '"Sky"'::regnamespace AND typcategory <> 'A' ORDER BY 1;
SELECT pg_get_userbyid(grantor), grantee::regrole, privilege_type, is_grantable FROM pg_class, aclexplode(relacl)
  WHERE relname IN ('tickets', 'seen') AND grantee <> relowner ORDER BY 3;
SELECT (aclexplode(relacl)).privilege_type FROM pg_class WHERE relname = 'tickets' ORDER BY 1;
SELECT sequencename, last_value, data_type FROM pg_sequences ORDER BY 1;
