<?xml version="1.0" encoding="UTF-8"?>
<!-- Several tenants share the cluster. A tenant is identified by a header that its gateway adds, or
     else by the From domain (SIP) or a query parameter (HTTP). The rules apply only to requests that
     have the X-Gateway header. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <and>
      <header name="X-Gateway" return="request.X-Gateway"><exist/></header>
      <or>
        <header name="X-Tenant" return="request.X-Tenant"><exist/></header>
        <header name="X-Tenant" return="request.from.uri.host"><notexist/></header>
      </or>
    </and>
  </sip-rules>
  <http-rules>
    <and>
      <header name="X-Gateway" return="request.X-Gateway"><exist/></header>
      <or>
        <header name="X-Tenant" return="request.X-Tenant"><exist/></header>
        <request-uri parameter="tenant" return="parameter.tenant"><exist/></request-uri>
      </or>
    </and>
  </http-rules>
</user-centric-rules>
