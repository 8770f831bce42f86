<?xml version="1.0" encoding="UTF-8"?>
<!-- The From header includes its tag, so each call has a routing key of its own. -->
<user-centric-rules>
  <sip-rules>
    <header name="From" return="request.From"><exist/></header>
  </sip-rules>
  <http-rules>
    <request-uri parameter="user" return="parameter.user"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
