<?xml version="1.0" encoding="UTF-8"?>
<!-- A mailbox or a queue: all requests for one address go to one instance. The first child of "and"
     only requires a user part in the Request-URI; the routing key is the value of the last child, the
     address of record. A tel: URI is keyed by its number. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <and>
      <request-uri><match>^sips?:[^@;?]+@</match></request-uri>
      <header name="To" return="request.to.uri"><exist/></header>
    </and>
    <request-uri><match>^tel:([+0-9.()-]+)</match></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri parameter="mailbox" return="parameter.mailbox.uri"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
