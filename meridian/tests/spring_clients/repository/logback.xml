<configuration>
  <root level="INFO" host="${db.host}"/>
</configuration>
