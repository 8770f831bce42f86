cases:
  - name: the sessions of both legs of a call meet by their group
    same:
      - sip: |
          INVITE sip:recorder@example.com SIP/2.0
          From: <sip:sbc@192.0.2.5>;tag=1
          To: <sip:recorder@example.com>
          Call-ID: recording-1
          CSeq: 1 INVITE
          Contact: <sip:sbc@192.0.2.5>;+sip.src
          Require: siprec
          Content-Type: multipart/mixed;boundary=part

          --part
          Content-Type: application/sdp

          v=0
          o=- 1 1 IN IP4 192.0.2.5
          s=-
          c=IN IP4 192.0.2.5
          t=0 0
          m=audio 20002 RTP/AVP 8
          a=sendonly
          a=label:1

          --part
          Content-Type: application/rs-metadata+xml
          Content-Disposition: recording-session

          <?xml version="1.0" encoding="UTF-8"?>
          <recording xmlns="urn:ietf:params:xml:ns:recording:1">
            <datamode>complete</datamode>
            <group group_id="q3Zk+0pWQ1a8/xT2mN5cLw=="/>
            <session session_id="Jd7mA2xQTy6h0bVr4sLp9Q==">
              <sipSessionID>leg-1@192.0.2.5</sipSessionID>
              <group-ref>q3Zk+0pWQ1a8/xT2mN5cLw==</group-ref>
            </session>
            <participant participant_id="cGFydGljaXBhbnQtMDAw1A==">
              <nameID aor="sip:amy@example.com"/>
            </participant>
            <stream stream_id="c3RyZWFtLTAwMDAwMDAw1A==" session_id="Jd7mA2xQTy6h0bVr4sLp9Q==">
              <label>1</label>
            </stream>
          </recording>
          --part--
      - sip: |
          INVITE sip:recorder@example.com SIP/2.0
          From: <sip:sbc@192.0.2.5>;tag=2
          To: <sip:recorder@example.com>
          Call-ID: recording-2
          CSeq: 1 INVITE
          Contact: <sip:sbc@192.0.2.5>;+sip.src
          Require: siprec
          Content-Type: multipart/mixed;boundary=part

          --part
          Content-Type: application/sdp

          v=0
          o=- 2 1 IN IP4 192.0.2.5
          s=-
          c=IN IP4 192.0.2.5
          t=0 0
          m=audio 20004 RTP/AVP 8
          a=sendonly
          a=label:2

          --part
          Content-Type: application/rs-metadata+xml
          Content-Disposition: recording-session

          <?xml version="1.0" encoding="UTF-8"?>
          <recording xmlns="urn:ietf:params:xml:ns:recording:1">
            <datamode>complete</datamode>
            <group group_id="q3Zk+0pWQ1a8/xT2mN5cLw=="/>
            <session session_id="Wn5tE8cZRu2f1gKo7yDi3A==">
              <sipSessionID>leg-2@192.0.2.5</sipSessionID>
              <group-ref>q3Zk+0pWQ1a8/xT2mN5cLw==</group-ref>
            </session>
            <participant participant_id="cGFydGljaXBhbnQtMDAw2A==">
              <nameID aor="sip:agent@example.com"/>
            </participant>
            <stream stream_id="c3RyZWFtLTAwMDAwMDAw2A==" session_id="Wn5tE8cZRu2f1gKo7yDi3A==">
              <label>2</label>
            </stream>
          </recording>
          --part--
    key: q3Zk+0pWQ1a8/xT2mN5cLw==
  - name: metadata in the format of a draft, with a universal call ID
    sip: |
      INVITE sip:recorder@example.com SIP/2.0
      From: <sip:sbc@192.0.2.5>;tag=3
      To: <sip:recorder@example.com>
      Call-ID: recording-3
      CSeq: 1 INVITE
      Contact: <sip:sbc@192.0.2.5>;+sip.src
      Require: siprec
      Content-Type: multipart/mixed;boundary=part

      --part
      Content-Type: application/sdp

      v=0
      o=- 3 1 IN IP4 192.0.2.5
      s=-
      c=IN IP4 192.0.2.5
      t=0 0
      m=audio 20006 RTP/AVP 8
      a=sendonly
      a=label:3

      --part
      Content-Type: application/rs-metadata+xml
      Content-Disposition: recording-session

      <?xml version="1.0" encoding="UTF-8"?>
      <recording xmlns='urn:ietf:params:xml:ns:recording'>
        <datamode>complete</datamode>
        <session id="Vb81sKq0RkC7uYd3Hn6eTg==">
          <extensiondata xmlns:apkt="http://acmepacket.com/siprec/extensiondata">
            <apkt:ucid>00FA08000A11B25F3C7D41;encoding=hex</apkt:ucid>
          </extensiondata>
        </session>
      </recording>
      --part--
    key: 00FA08000A11B25F3C7D41
  - name: a session without a group
    sip: |
      INVITE sip:recorder@example.com SIP/2.0
      From: <sip:sbc@192.0.2.5>;tag=4
      To: <sip:recorder@example.com>
      Call-ID: recording-4
      CSeq: 1 INVITE
      Contact: <sip:sbc@192.0.2.5>;+sip.src
      Require: siprec
      Content-Type: multipart/mixed;boundary=part

      --part
      Content-Type: application/sdp

      v=0
      o=- 4 1 IN IP4 192.0.2.5
      s=-
      c=IN IP4 192.0.2.5
      t=0 0
      m=audio 20008 RTP/AVP 8
      a=sendonly
      a=label:4

      --part
      Content-Type: application/rs-metadata+xml
      Content-Disposition: recording-session

      <?xml version="1.0" encoding="UTF-8"?>
      <recording xmlns="urn:ietf:params:xml:ns:recording:1">
        <datamode>complete</datamode>
        <session session_id="Hs4vB9nXSe0j6qMc2wGa8w==">
          <sipSessionID>leg-4@192.0.2.5</sipSessionID>
        </session>
        <participant participant_id="cGFydGljaXBhbnQtMDAw4A==">
          <nameID aor="sip:bob@example.com"/>
        </participant>
        <stream stream_id="c3RyZWFtLTAwMDAwMDAw4A==" session_id="Hs4vB9nXSe0j6qMc2wGa8w==">
          <label>4</label>
        </stream>
      </recording>
      --part--
    key: Hs4vB9nXSe0j6qMc2wGa8w==
  - name: the body of another request is not searched
    sip: |
      MESSAGE sip:bob@example.com SIP/2.0
      From: <sip:amy@example.com>;tag=5
      To: <sip:bob@example.com>
      Call-ID: 5
      CSeq: 1 MESSAGE
      Content-Type: application/xml

      <group id="7"/>
    key: null
