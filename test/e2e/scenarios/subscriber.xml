<?xml version="1.0" encoding="UTF-8"?>
<!-- Subscribes, is told the state, stays while the cluster changes, and leaves. A NOTIFY may come before
     the 200 to its SUBSCRIBE (RFC 6665 section 4.1.2.4). -->
<scenario name="subscriber">
  <send>
    <![CDATA[
SUBSCRIBE sip:news[call_number]@[remote_ip]:[remote_port] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
From: <sip:reader@[local_ip]:[local_port]>;tag=[pid]reader[call_number]
To: <sip:news[call_number]@[remote_ip]:[remote_port]>
Call-ID: [call_id]
CSeq: 1 SUBSCRIBE
Contact: <sip:reader@[local_ip]:[local_port];transport=[transport]>
X-Key: customer-[call_number]
Max-Forwards: 70
Event: presence
Expires: 600
Content-Length: 0

]]>
  </send>
  <recv request="NOTIFY" optional="true" next="toldFirst">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <recv response="200" rrs="true"/>
  <recv request="NOTIFY" next="told">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <label id="toldFirst"/>
  <recv response="200" rrs="true"/>
  <label id="told"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From: <sip:news[call_number]@[remote_ip]:[remote_port]>[peer_tag_param]
To: <sip:reader@[local_ip]:[local_port]>;tag=[pid]reader[call_number]
Call-ID: [call_id]
CSeq: 1 NOTIFY
Content-Length: 0

]]>
  </send>
  <pause milliseconds="2000"/>
  <send>
    <![CDATA[
SUBSCRIBE [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
[routes]
From: <sip:reader@[local_ip]:[local_port]>;tag=[pid]reader[call_number]
To: <sip:news[call_number]@[remote_ip]:[remote_port]>[peer_tag_param]
Call-ID: [call_id]
CSeq: 2 SUBSCRIBE
Contact: <sip:reader@[local_ip]:[local_port];transport=[transport]>
Max-Forwards: 70
Event: presence
Expires: 0
Content-Length: 0

]]>
  </send>
  <recv request="NOTIFY" optional="true" next="endedFirst">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <recv response="200"/>
  <recv request="NOTIFY" next="ended">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <label id="endedFirst"/>
  <recv response="200"/>
  <label id="ended"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From: <sip:news[call_number]@[remote_ip]:[remote_port]>[peer_tag_param]
To: <sip:reader@[local_ip]:[local_port]>;tag=[pid]reader[call_number]
Call-ID: [call_id]
CSeq: 2 NOTIFY
Content-Length: 0

]]>
  </send>
</scenario>
