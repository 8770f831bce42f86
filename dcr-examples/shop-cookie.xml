<?xml version="1.0" encoding="UTF-8"?>
<!-- A shop that takes calls. Web requests carry the basket ID in a cookie and calls carry it in a
     header, so both reach the instance that holds the basket. First-time visitors are keyed by
     their language, so that the response comes from a warm cache. -->
<user-centric-rules xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="../docs/sailring-dcr.xsd">
  <sip-rules>
    <header name="X-Basket" return="request.X-Basket"><exist/></header>
  </sip-rules>
  <http-rules>
    <cookie name="basket.id" return="cookie.basket.id"><exist/></cookie>
    <cookie name="basket.id" return="request.Accept-Language"><notexist/></cookie>
  </http-rules>
</user-centric-rules>
