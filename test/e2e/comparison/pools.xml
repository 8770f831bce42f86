<user-centric-rules>
  <sip-pools>
    <header name="To" return="request.uri.host"><exist/></header>
  </sip-pools>
  <http-pools>
    <header name="Host" return="request.uri.host"><exist/></header>
  </http-pools>
</user-centric-rules>
