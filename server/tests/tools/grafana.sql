-- Modelled on Grafana (AGPL 3.0): grafana/grafana, grafana-postgresql-datasource/postgresMetaQuery.ts.
SELECT current_setting('server_version_num')::int / 10000;
SELECT schema_name FROM information_schema.schemata WHERE schema_name !~ '^pg_t' ORDER BY 1;
SELECT quote_ident(table_schema), table_name AS "table", table_schema IN (
    SELECT CASE trim(path[n]) WHEN '"$user"' THEN user ELSE trim(path[n]) END
    FROM string_to_array(current_setting('search_path'), ',') path,
      generate_series(array_lower(path, 1), array_upper(path, 1)) AS n)
  FROM information_schema.tables WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY 1, 2;
SELECT column_name AS "column", data_type, array_length(parse_ident('"Sky".pairs'), 1) FROM information_schema.columns
  WHERE table_schema = (parse_ident('"Sky".pairs'))[1] AND table_name = (parse_ident('"Sky".PAIRS'))[2] ORDER BY 1;
