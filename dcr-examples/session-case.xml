<?xml version="1.0" encoding="UTF-8"?>
<!-- Each of the four IMS session cases uses a different routing key. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <session-case>
      <equal>ORIGINATING</equal>
      <header name="From" return="request.from.uri"><exist/></header>
    </session-case>
    <session-case>
      <equal>TERMINATING</equal>
      <header name="To" return="request.to.uri"><exist/></header>
    </session-case>
    <session-case>
      <equal>TERMINATING_UNREGISTERED</equal>
      <header name="To" return="request.to.uri.host"><exist/></header>
    </session-case>
    <session-case>
      <equal>EXTERNAL</equal>
      <header name="Call-ID" return="request.Call-ID"><exist/></header>
    </session-case>
  </sip-rules>
</user-centric-rules>
