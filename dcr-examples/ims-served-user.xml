<?xml version="1.0" encoding="UTF-8"?>
<!-- An IMS application server serves one user in each session case: the caller when the call
     originates, the callee when it terminates. All services of that user run on one instance,
     which is also where the user's self-care web session goes. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <session-case>
      <equal>ORIGINATING</equal>
      <if>
        <header name="P-Asserted-Identity" return="request.P-Asserted-Identity.uri.resolve.user"><exist/></header>
        <else return="request.From.uri.resolve.user"/>
      </if>
    </session-case>
    <session-case>
      <equal>TERMINATING</equal>
      <header name="To" return="request.uri.resolve.user"><exist/></header>
    </session-case>
    <session-case>
      <equal>TERMINATING_UNREGISTERED</equal>
      <header name="To" return="request.uri.resolve.user"><exist/></header>
    </session-case>
  </sip-rules>
  <http-rules>
    <header name="X-3GPP-Intended-Identity" return="request.X-3GPP-Intended-Identity.uri.resolve.user"><exist/></header>
    <header name="X-3GPP-Asserted-Identity" return="request.X-3GPP-Asserted-Identity.uri.resolve.user"><exist/></header>
  </http-rules>
</user-centric-rules>
