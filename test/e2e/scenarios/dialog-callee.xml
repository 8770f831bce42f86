<?xml version="1.0" encoding="UTF-8"?>
<!-- The other side of dialog.xml: rings reliably, answers after the PRACK, then takes INFO, UPDATE,
     re-INVITE and BYE. An ACK and the request behind it go by different peers, and may come in either order. -->
<scenario name="callee who talks">
  <recv request="INVITE">
    <action>
      <!-- All Vias and Record-Routes of the INVITE: callers write Via first and From next. -->
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
      <ereg regexp=".*" search_in="hdr" header="From:" check_it="true" assign_to="from"/>
      <ereg regexp=".*" search_in="hdr" header="To:" check_it="true" assign_to="to"/>
    </action>
  </recv>
  <Reference variables="match"/>
  <send>
    <![CDATA[
SIP/2.0 180 Ringing
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 1 INVITE
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Require: 100rel
RSeq: 4711
Content-Length: 0

]]>
  </send>
  <recv request="PRACK"/>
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
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 1 INVITE
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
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
  <recv request="INFO" optional="true" next="infoFirst">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <recv request="ACK"/>
  <recv request="INFO" next="informed">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <label id="infoFirst"/>
  <recv request="ACK"/>
  <label id="informed"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 3 INFO
Content-Length: 0

]]>
  </send>
  <recv request="UPDATE"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[last_Via:]
[last_From:]
[last_To:]
[last_Call-ID:]
[last_CSeq:]
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Content-Length: 0

]]>
  </send>
  <recv request="INVITE"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[last_Via:]
[last_Record-Route:]
[last_From:]
[last_To:]
[last_Call-ID:]
[last_CSeq:]
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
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
  <recv request="BYE" optional="true" next="byeFirst">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <recv request="ACK"/>
  <recv request="BYE" next="hungUp">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <label id="byeFirst"/>
  <recv request="ACK"/>
  <label id="hungUp"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 6 BYE
Content-Length: 0

]]>
  </send>
</scenario>
