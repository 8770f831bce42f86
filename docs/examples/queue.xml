<?xml version="1.0" encoding="UTF-8"?>
<!-- Rules for queue.mjs. The prefix keeps a call to sip:wallboard@… out of the wallboard's session. -->
<user-centric-rules>
  <sip-rules>
    <request-uri><match prefix="queue-">^(?:sips?|tel):([^@:;]+)</match></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri><match prefix="queue-">^/queues/([^/]+)/</match></request-uri>
    <request-uri return="constant.wallboard"><match>^/</match></request-uri>
  </http-rules>
</user-centric-rules>
