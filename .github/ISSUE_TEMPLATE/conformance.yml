name: Conformance report
description: Share a run of the suite on your server, whether it passed or failed.
title: "Conformance: "
body:
  - type: input
    id: server
    attributes:
      label: Server
      description: Engine, edition, hosting, and any cluster or pooler.
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Report
      description: Run `outbox conformance --report report.md` and paste the file. It ends with the versions. Remove host names you want to keep private.
    validations:
      required: true
  - type: textarea
    id: checklist
    attributes:
      label: Checklist
      description: For SQL Server and Oracle, which points of the checklist in docs/reference/tested.md did you try?
