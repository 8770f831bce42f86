<?xml version="1.0" encoding="UTF-8"?>
<!-- These rules give the phones and the pages of the tenant acme the session "tenant:acme". -->
<user-centric-rules>
  <sip-rules>
    <!-- The caller's tenant pays, so From decides. Its host is TENANT.example.com, with any domain. -->
    <replace match="^([^.]+).*" with="tenant:$1">
      <header name="From" return="request.from.uri.host"><exist/></header>
    </replace>
  </sip-rules>
  <http-rules>
    <request-uri><match prefix="tenant:">^/tenants/([^/?]+)</match></request-uri>
  </http-rules>
</user-centric-rules>
