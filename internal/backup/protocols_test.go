package backup

import _ "trine/tests/protocols"
