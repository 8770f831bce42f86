<?xml version="1.0" encoding="UTF-8"?>
<!-- Each tenant has its own servers, in a pool that is named after its domain. Calls to Berlin numbers
     go to the pool "berlin". A call and a page of one tenant meet at the server of their room. A
     domain without a pool gets 404. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-pools>
    <request-uri return="constant.berlin"><match>^sips?:\+4930</match></request-uri>
    <header name="To" return="request.uri.host"><exist/></header>
  </sip-pools>
  <http-pools>
    <header name="Host"><match>^(?:www\.)?(.+)$</match></header>
  </http-pools>
  <sip-rules>
    <request-uri><match>^sips?:room-([0-9]+)@</match></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
