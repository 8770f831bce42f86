<?xml version="1.0" encoding="UTF-8"?>
<!-- The other side of hung-up-on.xml: answers, and sends a BYE to the top Record-Route, as a real server does. -->
<scenario name="callee who hangs up">
  <recv request="INVITE" rrs="true">
    <action>
      <ereg regexp="sip:([^@;>]*@)?\[?([0-9a-f.:]+)\]?:([0-9]+)[;>]" search_in="hdr" header="Record-Route:" check_it="true" assign_to="match,user,host,port"/>
      <ereg regexp=".*" search_in="hdr" header="From:" check_it="true" assign_to="from"/>
      <ereg regexp=".*" search_in="hdr" header="To:" check_it="true" assign_to="to"/>
    </action>
  </recv>
  <Reference variables="match,user"/>
  <send retrans="500">
    <![CDATA[
SIP/2.0 200 OK
[last_Via:]
[last_Record-Route:]
[last_From:]
[last_To:];tag=[pid]callee[call_number]
[last_Call-ID:]
[last_CSeq:]
Contact: <sip:[local_ip]:[local_port]>
Content-Length: 0

]]>
  </send>
  <recv request="ACK">
    <action>
      <setdest host="[$host]" port="[$port]" protocol="udp"/>
    </action>
  </recv>
  <send retrans="500">
    <![CDATA[
BYE [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch]
[routes]
From:[$to];tag=[pid]callee[call_number]
To:[$from]
Call-ID: [call_id]
CSeq: 1 BYE
Max-Forwards: 70
Content-Length: 0

]]>
  </send>
  <recv response="200"/>
</scenario>
