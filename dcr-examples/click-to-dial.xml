<?xml version="1.0" encoding="UTF-8"?>
<!-- A web page starts a call between several parties. The routing key is the first party that has
     a user part, so the request reaches the instance that already has that user's calls. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <header name="To" return="request.to.uri.resolve.user"><exist/></header>
  </sip-rules>
  <http-rules>
    <request-uri parameter="parties" return="parameter.parties.uri.resolve.user"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
