-- What a program would lose by switching from one role to another, in the current database.
-- $1 and $2 are the roles that log in. $3 and $4 are those whose privileges then apply (`SET role`).
WITH logins AS (
  SELECT a.oid AS old_login, b.oid AS new_login,
    b.rolconnlimit >= 0 AND a.rolconnlimit NOT BETWEEN 0 AND b.rolconnlimit AS has_lower_limit
  FROM pg_roles a, pg_roles b WHERE a.rolname = $1 AND b.rolname = $2
), this_database AS (
  SELECT oid FROM pg_database WHERE datname = current_database()
), relations AS (
  SELECT oid, relkind FROM pg_class
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND relpersistence <> 't' AND $3 <> $4
), settings AS (
  -- A setting for this database takes precedence over one for all.
  SELECT DISTINCT ON (setrole, name) setrole, name, setting
  FROM logins, pg_db_role_setting, unnest(setconfig) setting, split_part(setting, '=', 1) name
  WHERE setrole IN (old_login, new_login) AND setdatabase IN (0, (TABLE this_database))
  ORDER BY setrole, name, setdatabase DESC
)

SELECT format('ownership of %s %s', object.type, object.identity)
FROM logins, pg_shdepend, pg_identify_object(classid, objid, objsubid) object
WHERE deptype = 'o'
  AND (dbid = (TABLE this_database) OR classid = 'pg_database'::regclass AND objid = (TABLE this_database))
  AND classid NOT IN ('pg_default_acl'::regclass, 'pg_user_mapping'::regclass)
  AND coalesce(object.schema, '') !~ '^pg_temp'
  AND (refobjid = old_login OR pg_has_role($3, refobjid, 'USAGE'))
  AND NOT pg_has_role($4, refobjid, 'USAGE')

UNION ALL SELECT format('the setting role = %I', $3) WHERE $3 <> $1 AND $3 <> $4

UNION ALL SELECT format('membership in %I', rolname) FROM pg_roles
WHERE rolname <> $1 AND pg_has_role($1, oid, 'MEMBER') AND NOT pg_has_role($2, oid, 'MEMBER')

UNION ALL SELECT format('%s on the database', privilege)
FROM this_database, unnest('{CREATE,TEMPORARY}'::text[]) privilege
WHERE has_database_privilege($3, oid, privilege) AND NOT has_database_privilege($4, oid, privilege)

UNION ALL SELECT format('%s on schema %I', privilege, nspname)
FROM pg_namespace, unnest('{USAGE,CREATE}'::text[]) privilege
WHERE has_schema_privilege($3, oid, privilege) AND NOT has_schema_privilege($4, oid, privilege)

UNION ALL SELECT format('%s on %s', privilege, oid::regclass)
FROM relations, unnest('{SELECT,INSERT,UPDATE,DELETE,TRUNCATE,REFERENCES,TRIGGER}'::text[]) privilege
WHERE has_table_privilege($3, oid, privilege) AND NOT has_table_privilege($4, oid, privilege)

UNION ALL SELECT format('USAGE on sequence %s', oid::regclass) FROM relations
WHERE CASE WHEN relkind = 'S' THEN
  has_sequence_privilege($3, oid, 'USAGE') AND NOT has_sequence_privilege($4, oid, 'USAGE') END

UNION ALL SELECT format('%s on column %s.%I', privilege, attrelid::regclass, attname)
FROM pg_attribute, unnest('{SELECT,INSERT,UPDATE,REFERENCES}'::text[]) privilege
WHERE attacl IS NOT NULL AND has_column_privilege($3, attrelid, attnum, privilege)
  AND NOT has_column_privilege($4, attrelid, attnum, privilege)

UNION ALL SELECT format('EXECUTE on %s', oid::regprocedure) FROM pg_proc
WHERE has_function_privilege($3, oid, 'EXECUTE') AND NOT has_function_privilege($4, oid, 'EXECUTE')

UNION ALL SELECT format('USAGE on type %s', oid::regtype) FROM pg_type
WHERE typacl IS NOT NULL AND has_type_privilege($3, oid, 'USAGE') AND NOT has_type_privilege($4, oid, 'USAGE')

UNION ALL SELECT format('a user mapping for server %I', srvname) FROM pg_user_mappings
GROUP BY srvname HAVING bool_or(usename = $3) AND NOT bool_or(usename = $4)

-- Role 0 is PUBLIC.
UNION ALL SELECT format('%s on future objects of %s', privilege_type, defaclrole::regrole)
FROM pg_default_acl, aclexplode(defaclacl) WHERE grantee <> defaclrole AND pg_get_userbyid(defaclrole) <> $4
GROUP BY pg_default_acl.oid, defaclrole, privilege_type
HAVING bool_or(pg_has_role($3, grantee, 'USAGE')) AND NOT bool_or(grantee = 0 OR pg_has_role($4, grantee, 'USAGE'))

-- Two policies with the same conditions, one for each role, count as one.
UNION ALL SELECT format('the same rows of %s (policy %I)', polrelid::regclass, min(polname::text))
FROM pg_policy, unnest(polroles) grantee,
  concat(pg_get_expr(polqual, polrelid), ';', pg_get_expr(polwithcheck, polrelid)) conditions
GROUP BY polrelid, polcmd, polpermissive, conditions
HAVING bool_or(grantee = 0 OR pg_has_role($3, grantee, 'USAGE')) <> bool_or(grantee = 0 OR pg_has_role($4, grantee, 'USAGE'))
  OR $3 <> $4 AND conditions ~ 'CURRENT_(USER|ROLE)' AND conditions !~ 'pg_has_role'
    AND bool_or(grantee = 0 OR pg_has_role($3, grantee, 'USAGE')) AND has_table_privilege($3, polrelid, 'SELECT')
    AND has_schema_privilege($3, (SELECT relnamespace FROM pg_class WHERE oid = polrelid), 'USAGE')

-- A connection for replication needs the attribute before `SET role` applies.
UNION ALL SELECT DISTINCT format('the attribute %s', name)
FROM pg_roles a, pg_roles b, LATERAL (VALUES
  ('SUPERUSER', a.rolsuper > b.rolsuper), ('CREATEDB', a.rolcreatedb > b.rolcreatedb),
  ('CREATEROLE', a.rolcreaterole > b.rolcreaterole), ('REPLICATION', a.rolreplication > b.rolreplication),
  ('BYPASSRLS', a.rolbypassrls > b.rolbypassrls)) attributes (name, is_lost)
WHERE is_lost
  AND (a.rolname = $3 AND b.rolname = $4 OR name = 'REPLICATION' AND a.rolname = $1 AND b.rolname = $2)

UNION ALL SELECT 'the same CONNECTION LIMIT' FROM logins WHERE has_lower_limit

-- The effects of `role` and `search_path` are compared instead, because a value can override them.
UNION ALL SELECT format('the same setting %s', name) FROM settings
WHERE name NOT IN ('role', 'search_path', 'application_name')
GROUP BY name HAVING count(*) = 1 OR count(DISTINCT setting) > 1

LIMIT 4
