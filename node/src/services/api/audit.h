/* The API and the audit log (docs/guides/audit.md). Loop thread only. */
#ifndef NODE_API_AUDIT_H
#define NODE_API_AUDIT_H

#include "services/api/call.h"
#include "services/doctor/doctor.h"

/* audit.c: the methods audit.info, audit.heads and audit.nodes, and a finding of node.doctor. */
void api_audit_info(struct api_call *call);
void api_audit_heads(struct api_call *call);
void api_audit_nodes(struct api_call *call);
void api_audit_name_directory(struct api_call *call, struct doctor_report *report);
/* Whether audited volumes refuse all access, because the log cannot be written. If so, ret_text says why. */
bool api_audit_is_blocking(const struct api_call *call, char *ret_text, size_t n);

/* audit_call.c: the records of calls. Those that return a code have answered the call unless it is 0. */
/* Before the method runs. */
int api_audit_call_admit(struct api_call *call);
/* Before file data is returned. path is where any symbolic links have led. */
int api_audit_call_open(struct api_call *call, const struct replica_view *view, struct replica_path path,
                        uint64_t offset);
/* Records a failure. A method whose volume was not known to be audited at its start also records its success, with code 0. */
void api_audit_call_ended(const struct api_call *call, int code);
/* The session's user may not connect at all. */
void api_audit_call_refused(const struct api_session *session);

#endif
