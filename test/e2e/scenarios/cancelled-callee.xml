<?xml version="1.0" encoding="UTF-8"?>
<!-- Rings until it is cancelled; the 487 bears the Vias of the INVITE, not those of the CANCEL. -->
<scenario name="callee who is cancelled">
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
Content-Length: 0

]]>
  </send>
  <recv request="CANCEL"/>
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
SIP/2.0 487 Request Terminated
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 1 INVITE
Content-Length: 0

]]>
  </send>
  <recv request="ACK"/>
</scenario>
