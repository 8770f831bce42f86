cases:
  - name: a user's registration, calls, mailbox and busy lamp are on one Asterisk
    same:
      - sip: |
          REGISTER sip:sip.example.com SIP/2.0
          From: <sip:alice@sip.example.com>;tag=1
          To: <sip:alice@sip.example.com>
      - sip: |
          INVITE sip:202@sip.example.com SIP/2.0
          From: <sip:alice@sip.example.com>;tag=1
          To: <sip:202@sip.example.com>
      - sip: |
          INVITE sip:*97@sip.example.com SIP/2.0
          From: <sip:alice@sip.example.com>;tag=1
          To: <sip:*97@sip.example.com>
      - sip: |
          INVITE sip:*alice@sip.example.com SIP/2.0
          From: <sip:cluster@sip.example.com>;tag=1
          To: <sip:*alice@sip.example.com>
      - sip: |
          INVITE sip:**alice@sip.example.com SIP/2.0
          From: <sip:bob@sip.example.com>;tag=1
          To: <sip:**alice@sip.example.com>
      - sip: |
          INVITE sip:*4alice@sip.example.com SIP/2.0
          From: <sip:cluster@sip.example.com>;tag=1
          To: <sip:*4alice@sip.example.com>
      - sip: |
          SUBSCRIBE sip:alice@sip.example.com SIP/2.0
          From: <sip:bob@sip.example.com>;tag=1
          To: <sip:alice@sip.example.com>
  - name: a conference room does not depend on the caller
    sip: |
      INVITE sip:642@sip.example.com SIP/2.0
      From: <sip:alice@sip.example.com>;tag=1
      To: <sip:642@sip.example.com>
    key: room-642
  - name: a dial-in number leads to the Asterisk of its room
    sip: |
      INVITE sip:+15550642@sip.example.com SIP/2.0
      From: <sip:+15550199@sip.acme.example>;tag=1
      To: <sip:+15550642@sip.example.com>
      X-Sailring-Trunk: acme
    key: room-642
  - name: a queue does not depend on the caller
    sip: |
      INVITE sip:400@sip.example.com SIP/2.0
      From: <sip:alice@sip.example.com>;tag=1
      To: <sip:400@sip.example.com>
    key: queue-400
