-- Lets PgBouncer look up the verifiers of passwords without being a superuser. Give its role a password afterwards.
CREATE ROLE pgbouncer LOGIN;
CREATE SCHEMA pgbouncer;
CREATE FUNCTION pgbouncer.verifier(wanted text) RETURNS TABLE (username text, verifier text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT rolname::text, rolpassword FROM pg_catalog.pg_authid WHERE rolname = wanted AND rolcanlogin
$$;
REVOKE ALL ON FUNCTION pgbouncer.verifier(text) FROM PUBLIC;
GRANT USAGE ON SCHEMA pgbouncer TO pgbouncer;
GRANT EXECUTE ON FUNCTION pgbouncer.verifier(text) TO pgbouncer;
