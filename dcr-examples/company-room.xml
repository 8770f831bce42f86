<?xml version="1.0" encoding="UTF-8"?>
<!-- Several companies may each have a room called "lobby". The routing key is company/room in lower
     case, because users type both in any case. Calls that name no room share the key "hall". -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <lower>
      <and separator="/">
        <header name="To" return="request.uri.host"><exist/></header>
        <replace match="^(?:room|conf)[-.]" with="">
          <request-uri return="request.uri.user"><match>^sips?:(?:room|conf)[-.]</match></request-uri>
        </replace>
      </and>
    </lower>
    <header name="Call-ID" return="constant.hall"><exist/></header>
  </sip-rules>
  <http-rules>
    <lower>
      <and separator="/">
        <header name="Host" return="request.Host"><exist/></header>
        <request-uri><match>^/rooms/([^/?]+)</match></request-uri>
      </and>
    </lower>
    <request-uri return="constant.hall"><match>^/hall</match></request-uri>
  </http-rules>
</user-centric-rules>
