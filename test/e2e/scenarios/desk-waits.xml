<?xml version="1.0" encoding="UTF-8"?>
<!-- Calls the browser of [user] (a key of the command line) with an offer that WebRTC accepts, and
     waits until it hangs up. No media flows: nobody listens at the candidate. -->
<scenario name="desk that waits">
  <send>
    <![CDATA[
INVITE sip:[user]@example.test SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
From: <sip:desk@[local_ip]:[local_port]>;tag=[pid]desk[call_number]
To: <sip:[user]@example.test>
Call-ID: [call_id]
CSeq: 1 INVITE
Contact: <sip:desk@[local_ip]:[local_port];transport=[transport]>
Max-Forwards: 70
Content-Type: application/sdp
Content-Length: [len]

v=0
o=- 1 1 IN IP[local_ip_type] [local_ip]
s=-
t=0 0
a=group:BUNDLE 0
m=audio 9 UDP/TLS/RTP/SAVPF 111 0
c=IN IP[media_ip_type] [media_ip]
a=mid:0
a=ice-ufrag:desk
a=ice-pwd:a-password-of-the-desk-alone
a=fingerprint:sha-256 00:11:22:33:44:55:66:77:88:99:AA:BB:CC:DD:EE:FF:00:11:22:33:44:55:66:77:88:99:AA:BB:CC:DD:EE:FF
a=setup:actpass
a=sendrecv
a=rtcp-mux
a=rtpmap:111 opus/48000/2
a=rtpmap:0 PCMU/8000
a=candidate:1 1 udp 2130706431 [media_ip] 9 typ host
]]>
  </send>
  <recv response="100" optional="true"/>
  <recv response="180" optional="true"/>
  <recv response="200" rrs="true"/>
  <send>
    <![CDATA[
ACK [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
[routes]
From: <sip:desk@[local_ip]:[local_port]>;tag=[pid]desk[call_number]
To: <sip:[user]@example.test>[peer_tag_param]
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
