<?xml version="1.0" encoding="UTF-8"?>
<!-- One site has three kinds of backends. WebSockets go to the pool "sockets", where the members of a
     room share a server. The API goes to "api", and everything else goes to "pages". -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <http-pools>
    <if>
      <header name="Upgrade" return="constant.sockets"><match>(?i)^websocket$</match></header>
      <header name=":path" return="constant.api"><match>^/api(/|$)</match></header>
      <else return="constant.pages"/>
    </if>
  </http-pools>
  <http-rules>
    <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
