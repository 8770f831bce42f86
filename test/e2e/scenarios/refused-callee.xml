<?xml version="1.0" encoding="UTF-8"?>
<!-- Is busy, and waits for the ACK to its 486. -->
<scenario name="callee who refuses">
  <recv request="INVITE"/>
  <send>
    <![CDATA[
SIP/2.0 486 Busy Here
[last_Via:]
[last_From:]
[last_To:];tag=[pid]callee[call_number]
[last_Call-ID:]
[last_CSeq:]
Content-Length: 0

]]>
  </send>
  <recv request="ACK"/>
</scenario>
