<user-centric-rules>
  <sip-rules>
    <!-- A conference room, 600 to 699, lives on one Asterisk. Its dial-in is +155506XX. -->
    <request-uri><match prefix="room-">^sips?:(?:\+15550)?(6[0-9][0-9])@</match></request-uri>
    <!-- So does a queue, 400 to 499. -->
    <request-uri><match prefix="queue-">^sips?:(4[0-9][0-9])@</match></request-uri>
    <!-- A request for alice goes to the Asterisk where she registers. So does one for her mailbox
         (*alice), for the pickup of her call (**alice), or for her as an agent (*4alice). -->
    <replace match="^[^a-z].*" with="">
      <replace match="^\*[*4]?" with="">
        <header name="To" return="request.to.uri.user"><exist/></header>
      </replace>
    </replace>
    <!-- A phone dials all other numbers on its own Asterisk. Any Asterisk takes a carrier's call. -->
    <header name="X-Sailring-Trunk" return="request.from.uri.user"><notexist/></header>
  </sip-rules>
</user-centric-rules>
