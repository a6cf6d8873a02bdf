<configuration>
  <root level="WARN" host="${db.host}"/>
</configuration>
