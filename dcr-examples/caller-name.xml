<?xml version="1.0" encoding="UTF-8"?>
<!-- Less common variables. Calls to the desk are keyed by the caller's display name, lines by the
     name that the expression finds in the To header, and other requests by port or scheme. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <and>
      <request-uri return="request.method"><match>^sips?:desk@</match></request-uri>
      <or>
        <header name="From" return="request.from.uri.display-name"><exist/></header>
        <header name="From" return="request.from.uri.user"><exist/></header>
      </or>
    </and>
    <request-uri return="request.to.match"><match>sips?:([a-z]+)\.line@</match></request-uri>
    <or>
      <header name="Max-Forwards" return="request.uri.port"><exist/></header>
      <header name="Max-Forwards" return="request.uri.scheme"><exist/></header>
    </or>
  </sip-rules>
</user-centric-rules>
