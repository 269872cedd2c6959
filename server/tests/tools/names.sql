-- Names by the search path, privileges, and the rest of information_schema.
SELECT 'planets'::regclass, to_regclass('"Sky".moon_key'), to_regclass('moons'), 'int'::regtype::text,
  'twice(int, int)'::regprocedure, to_regnamespace('"Sky"'), to_regrole('nobody'), 'in ' || 'seen'::regclass;
SELECT conname, obj_description(conrelid::regclass) FROM pg_constraint
  WHERE conrelid::regclass = 'planets'::regclass AND conrelid::regclass IN ('planets'::regclass) AND contype = 'p';
SET search_path = "Sky";
SELECT 'moons'::regclass, 'public.planets'::regclass, 'public.phase[]'::regtype, 'public.citext'::regtype;
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY 1;
CREATE TEMPORARY TABLE moons (id integer PRIMARY KEY, a boolean DEFAULT '0', b integer DEFAULT '7', c size DEFAULT 'small',
  d date DEFAULT NOW(), e varchar(9) DEFAULT E'a\'\\, (', f text DEFAULT NULL, "g" integer CHECK ((("g" >= 0))));
SELECT oid::regclass, relpersistence, pg_table_is_visible(oid), relnamespace = pg_my_temp_schema() FROM pg_class
  WHERE relname = 'moons' ORDER BY 2;
SELECT table_type, column_default FROM information_schema.tables NATURAL JOIN information_schema.columns
  WHERE table_schema LIKE 'pg_temp%' ORDER BY ordinal_position;
SELECT check_clause FROM information_schema.check_constraints WHERE constraint_name = 'moons_g_check';
DROP TABLE moons;
RESET search_path;
SELECT who, has_table_privilege(who, '"Sky".moons', 'insert'), has_table_privilege(who, 'seen', 'UPDATE, SELECT'),
    has_table_privilege(who, '"Sky".moons', 'SELECT WITH GRANT OPTION'), has_table_privilege(who, 'pg_class', 'SELECT'),
    has_column_privilege(who, 'planets', 'id', 'SELECT'), has_schema_privilege(who, 'Sky', 'CREATE'),
    has_schema_privilege(who, 'public', 'USAGE'), has_sequence_privilege(who, 'tickets', 'USAGE'),
    has_function_privilege(who, 'heavy(numeric)', 'EXECUTE'), has_type_privilege(who, 'phase', 'USAGE')
  FROM unnest('{orrery,keeper,visitor,public}'::text[]) who;
SELECT pg_has_role('keeper', 'MEMBER'), pg_has_role('visitor', 'keeper', 'USAGE'), has_table_privilege(7, 'SELECT');
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges
  WHERE table_name = 'moons' ORDER BY 2, 3;
SELECT constraint_name, match_option, update_rule, delete_rule, unique_constraint_name, initially_deferred, column_name
  FROM information_schema.referential_constraints NATURAL JOIN information_schema.table_constraints
  NATURAL JOIN information_schema.key_column_usage ORDER BY 1;
SELECT column_name, identity_generation, identity_start, generation_expression FROM information_schema.columns
  WHERE is_identity = 'YES' OR is_generated = 'ALWAYS' ORDER BY 1;
SELECT data_type, numeric_scale, domain_default, constraint_name
  FROM information_schema.domains NATURAL JOIN information_schema.domain_constraints WHERE domain_name = 'positive';
SELECT routine_name, routine_type, r.data_type, parameter_mode, parameter_name, p.data_type, parameter_default
  FROM information_schema.routines r JOIN information_schema.parameters p USING (specific_name)
  WHERE routine_name IN ('twice', 'phases', 'forget') ORDER BY 1, ordinal_position;
SELECT trigger_name, event_manipulation, action_order, action_condition, action_statement, action_timing
  FROM information_schema.triggers ORDER BY 1, 2;
SELECT view_name, table_name FROM information_schema.view_table_usage WHERE view_schema = 'Sky' ORDER BY 2;
SELECT matviewname, hasindexes, ispopulated FROM pg_matviews ORDER BY 1;
