<?xml version="1.0" encoding="UTF-8"?>
<!-- The room number is in the user part of a SIP URI or in the path of a URL, and the prefix gives
     both the same routing key. The second SIP rule uses its prefix to expand an extension to a full
     number, and resolves that with ENUM. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <request-uri><match prefix="room-">^sips?:room\.([0-9]+)@</match></request-uri>
    <request-uri return="match.resolve.user">
      <match prefix="+4610">^sips?:([0-9]{4})@pbx\.example[:;]?</match>
    </request-uri>
  </sip-rules>
  <http-rules>
    <request-uri><match prefix="room-">^/rooms/([0-9]+)(?:[/?].*)?$</match></request-uri>
  </http-rules>
</user-centric-rules>
