<?xml version="1.0" encoding="UTF-8"?>
<!-- The application of a subscription: it tells the state at once and when the subscriber leaves. Its
     NOTIFY goes to its peer, and from there along the route set to the subscriber. The answer to it and the
     next SUBSCRIBE go by different peers, and may come in either order. -->
<scenario name="notifier">
  <recv request="SUBSCRIBE" rrs="true">
    <action>
      <ereg regexp=".*" search_in="hdr" header="From:" check_it="true" assign_to="from"/>
      <ereg regexp=".*" search_in="hdr" header="To:" check_it="true" assign_to="to"/>
    </action>
  </recv>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[last_Via:]
[last_Record-Route:]
[last_From:]
[last_To:];tag=[pid]callee[call_number]
[last_Call-ID:]
[last_CSeq:]
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Expires: 600
Content-Length: 0

]]>
  </send>
  <send>
    <![CDATA[
NOTIFY [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
[routes]
From:[$to];tag=[pid]callee[call_number]
To:[$from]
Call-ID: [call_id]
CSeq: 1 NOTIFY
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Max-Forwards: 70
Event: presence
Subscription-State: active;expires=600
Content-Length: 0

]]>
  </send>
  <recv request="SUBSCRIBE" optional="true" next="leftFirst">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <recv response="200"/>
  <recv request="SUBSCRIBE" next="left">
    <action>
      <ereg regexp="(Via:.*)From:" search_in="msg" check_it="true" assign_to="match,head"/>
    </action>
  </recv>
  <label id="leftFirst"/>
  <recv response="200"/>
  <label id="left"/>
  <send>
    <![CDATA[
SIP/2.0 200 OK
[$head]From:[$from]
To:[$to];tag=[pid]callee[call_number]
Call-ID: [call_id]
CSeq: 2 SUBSCRIBE
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Expires: 0
Content-Length: 0

]]>
  </send>
  <send>
    <![CDATA[
NOTIFY [next_url] SIP/2.0
Via: SIP/2.0/[transport] [local_ip]:[local_port];branch=[branch];rport
[routes]
From:[$to];tag=[pid]callee[call_number]
To:[$from]
Call-ID: [call_id]
CSeq: 2 NOTIFY
Contact: <sip:[local_ip]:[local_port];transport=[transport]>
Max-Forwards: 70
Event: presence
Subscription-State: terminated;reason=timeout
Content-Length: 0

]]>
  </send>
  <recv response="200"/>
</scenario>
