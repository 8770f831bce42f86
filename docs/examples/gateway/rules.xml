<!-- The script names the pool of each call. This rule applies only to an emergency call for which the script has failed. -->
<user-centric-rules>
  <sip-pools>
    <header name="To" return="constant.eu-main"><exist/></header>
  </sip-pools>
</user-centric-rules>
