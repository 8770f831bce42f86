<?xml version="1.0" encoding="UTF-8"?>
<!-- Calls from one organisation share an instance, for example to count its trunks. A transferred
     call belongs to the organisation that transferred it. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <if>
      <header name="Referred-By" return="request.Referred-By.uri.host"><exist/></header>
      <header name="P-Asserted-Identity" return="request.P-Asserted-Identity.uri.host"><exist/></header>
      <else return="request.from.uri.host"/>
    </if>
  </sip-rules>
  <http-rules>
    <header name="X-Caller" return="request.X-Caller.uri.host"><exist/></header>
  </http-rules>
</user-centric-rules>
