<?xml version="1.0" encoding="UTF-8"?>
<!-- All spellings of a telephone number give one routing key. Separators are dropped, and a number
     with an ENUM record resolves to its user. Without a record, the number itself is the key. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <request-uri return="request.uri.resolve.user"><match>^tel:</match></request-uri>
    <request-uri parameter="user" return="request.uri.resolve.user"><exist/></request-uri>
  </sip-rules>
  <http-rules>
    <request-uri parameter="number" return="parameter.number.uri.resolve.user"><exist/></request-uri>
  </http-rules>
</user-centric-rules>
