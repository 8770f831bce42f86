<?xml version="1.0" encoding="UTF-8"?>
<!-- A SIPp phone that answers each call, accepts re-INVITEs, and waits for BYE:
     sipp -sf phone.xml -i 127.0.0.1 -p 5091 -->
<scenario name="phone">
  <recv request="INVITE"/>
  <send>
    <![CDATA[
      SIP/2.0 180 Ringing
      [last_Via:]
      [last_Record-Route:]
      [last_From:]
      [last_To:];tag=[pid]phone[call_number]
      [last_Call-ID:]
      [last_CSeq:]
      Contact: <sip:phone@[local_ip]:[local_port]>
      Content-Length: 0

    ]]>
  </send>
  <pause milliseconds="200"/>
  <send retrans="500">
    <![CDATA[
      SIP/2.0 200 OK
      [last_Via:]
      [last_Record-Route:]
      [last_From:]
      [last_To:];tag=[pid]phone[call_number]
      [last_Call-ID:]
      [last_CSeq:]
      Contact: <sip:phone@[local_ip]:[local_port]>
      Content-Type: application/sdp
      Content-Length: [len]

      v=0
      o=phone 1 1 IN IP4 [local_ip]
      s=-
      c=IN IP4 [local_ip]
      t=0 0
      m=audio [media_port] RTP/AVP 0 8
    ]]>
  </send>
  <recv request="ACK"/>
  <label id="connected"/>
  <!-- SIPp would respond to the source of the first INVITE, and that peer may have died since. -->
  <recv request="INVITE" optional="true" next="changed">
    <action>
      <ereg regexp="SIP/2.0/UDP ([0-9.]+):([0-9]+)" search_in="msg" assign_to="via,host,port"/>
      <setdest host="[$host]" port="[$port]" protocol="udp"/>
    </action>
  </recv>
  <recv request="BYE"/>
  <send next="over">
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
  <label id="changed"/>
  <send retrans="500">
    <![CDATA[
      SIP/2.0 200 OK
      [last_Via:]
      [last_Record-Route:]
      [last_From:]
      [last_To:]
      [last_Call-ID:]
      [last_CSeq:]
      Contact: <sip:phone@[local_ip]:[local_port]>
      Content-Type: application/sdp
      Content-Length: [len]

      v=0
      o=phone 1 2 IN IP4 [local_ip]
      s=-
      c=IN IP4 [local_ip]
      t=0 0
      m=audio [media_port] RTP/AVP 0 8
    ]]>
  </send>
  <recv request="ACK" next="connected"/>
  <label id="over"/>
  <timewait milliseconds="2000"/>
  <Reference variables="via"/>
</scenario>
