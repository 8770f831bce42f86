<?xml version="1.0" encoding="UTF-8"?>
<!-- The application calls [callee] (a key of the command line) through its peer, and is hung up.
     The 180 and the 200 go by different peers, and may come in either order. -->
<scenario name="application that calls">
  <send>
    <![CDATA[
INVITE sip:friend[call_number]@[callee] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
From: <sip:service@[local_ip]:[local_port]>;tag=[pid]service[call_number]
To: <sip:friend[call_number]@[callee]>
Call-ID: [call_id]
CSeq: 1 INVITE
Contact: <sip:service@[local_ip]:[local_port];transport=[transport]>
Max-Forwards: 70
Content-Type: application/sdp
Content-Length: [len]

v=0
o=- 1 1 IN IP[local_ip_type] [local_ip]
s=-
c=IN IP[media_ip_type] [media_ip]
t=0 0
m=audio [media_port] RTP/AVP 0

]]>
  </send>
  <recv response="100" optional="true"/>
  <recv response="200" optional="true" rrs="true" next="answeredFirst"/>
  <recv response="180"/>
  <recv response="200" rrs="true" next="acknowledge"/>
  <label id="answeredFirst"/>
  <recv response="180"/>
  <label id="acknowledge"/>
  <send>
    <![CDATA[
ACK [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
[routes]
From: <sip:service@[local_ip]:[local_port]>;tag=[pid]service[call_number]
To: <sip:friend[call_number]@[callee]>[peer_tag_param]
Call-ID: [call_id]
CSeq: 1 ACK
Max-Forwards: 70
Content-Length: 0

]]>
  </send>
  <recv request="BYE"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[last_Via:]
[last_From:]
[last_To:]
[last_Call-ID:]
[last_CSeq:]
Content-Length: 0

]]>
  </send>
</scenario>
