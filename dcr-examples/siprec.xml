<?xml version="1.0" encoding="UTF-8"?>
<!-- A session border controller may record one call in several SIPREC sessions (RFC 7866), for example one for each
     leg. Their Call-IDs differ, so the routing key comes from the metadata in the body (RFC 7865). Capture two
     INVITEs of one call, and keep the rule for the ID that they share. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <and>
      <!-- The bodies of other requests are not searched. -->
      <header name="Require"><match>(?i)\bsiprec\b</match></header>
      <or>
        <!-- The group of related sessions. Drafts of RFC 7865 call the attribute "id". -->
        <body><match><![CDATA[<(?:\w+:)?group\s[^>]*?\b(?:group_)?id\s*=\s*["']([^"']+)]]></match></body>
        <!-- The universal call ID in the extension data of Oracle (Acme Packet). -->
        <body><match><![CDATA[<(?:\w+:)?ucid>\s*([^<;\s]+)]]></match></body>
        <!-- The recorded session itself. -->
        <body><match><![CDATA[<(?:\w+:)?session\s[^>]*?\b(?:session_)?id\s*=\s*["']([^"']+)]]></match></body>
      </or>
    </and>
  </sip-rules>
</user-centric-rules>
