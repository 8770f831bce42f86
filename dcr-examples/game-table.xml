<?xml version="1.0" encoding="UTF-8"?>
<!-- All players at one table reach the same instance. The table is a SIP URI or query parameter. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <request-uri parameter="table" return="parameter.table"><exist/></request-uri>
    <request-uri parameter="table" return="request.uri.user"><notexist/></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri parameter="table" return="parameter.table"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
