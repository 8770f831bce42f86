<?xml version="1.0" encoding="UTF-8"?>
<!-- The routing key is the room if one is named, otherwise the callee (SIP) or the host (HTTP). The two
     "else" keys are unrelated, so without a room SIP and HTTP may reach different instances. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <if>
      <header name="Room" return="request.Room"><exist/></header>
      <else return="request.to.uri.resolve.user"/>
    </if>
  </sip-rules>
  <http-rules>
    <if>
      <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
      <else return="request.Host"/>
    </if>
  </http-rules>
</user-centric-rules>
