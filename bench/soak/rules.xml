<?xml version="1.0" encoding="UTF-8"?>
<!-- The calls, registrations and web requests of one user share a routing key. A guest's call matches no rule. -->
<user-centric-rules>
  <sip-rules>
    <header name="To"><match>sip:(user-[^@]+)@</match></header>
  </sip-rules>
  <http-rules>
    <request-uri parameter="user" return="parameter.user"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
